package health

// checkPartitions has a check only while there are too few partitions for the nodes. That is no problem: no request and no data is at risk.
func checkPartitions(f *Facts) (Check, []Problem) {
	return Check{Code: "partitions", State: OK, Summary: IdleNodesNote(len(f.Partitions), f.Replicas, f.takers())}, nil
}
