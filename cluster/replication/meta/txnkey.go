package meta

// TxnKey returns the key with which transaction IDs are signed: the UUID of the first node. Every cluster has it, also one of an older
// build. It is random, and never changes, because nodes that left stay in the State. Only administrators may be shown UUIDs.
func (s *State) TxnKey() string {
	if len(s.Nodes) == 0 {
		return ""
	}
	return s.Nodes[0].UUID
}
