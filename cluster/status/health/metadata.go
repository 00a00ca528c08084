package health

import "fmt"

// metadataLost reports whether the metadata group is known to have no majority.
func (f *Facts) metadataLost() bool { return len(f.Metadata.Voters) > 0 && f.LostMajority(&f.Metadata) }

// checkMetadata finds a metadata group without a majority. There is no check of it while it has one.
func checkMetadata(f *Facts) (Check, []Problem) {
	if !f.metadataLost() {
		return Check{}, nil
	}
	lost := []*Partition{&f.Metadata}
	down := f.downVoters(lost)
	names, one := f.names(down), len(down) == 1
	p := Problem{
		Code: "no_metadata_quorum", State: Outage, Subject: subject(names), Since: f.majorityLostAt(lost),
		Summary: "The metadata group has no majority.",
		Effect: fmt.Sprintf("Its %s %s %s down. ", either(one, "voter", "voters"), list(names, "and"), are(len(down))) +
			"Nodes can't be added, removed or replaced, access tokens can't be created or revoked, and full backups fail. " +
			"A node that restarts takes no locks and coordinates no transactions.",
		Steps: []Step{
			{Text: f.startMetadataVoters(down)},
			{Text: fmt.Sprintf("Don't restart other nodes, and don't wipe the %s of %s.", either(one, "disk", "disks"), list(names, "and"))},
			{Text: salvage(len(down))},
		},
	}
	return Check{"metadata", Outage, "no majority"}, []Problem{p}
}

// startMetadataVoters says which of the voters that are down bring the majority of the metadata group back.
func (f *Facts) startMetadataVoters(down []int) string {
	if enough := f.enoughToStart([]*Partition{&f.Metadata}, down); len(enough) > 0 {
		return "Start " + list(f.names(enough), "or") + "."
	}
	return "Start " + list(f.names(down), "and") + "."
}
