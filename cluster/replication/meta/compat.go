package meta

import "slices"

// SpreadMetaVoters spreads the voters of the metadata group over the zones. Every change of the placement does that too, but not in
// builds up to 0.2.0. Those keep the voters that are up, so they do not undo it. It returns ErrNoChange if the voters are spread.
// It needs no feature level.
func (s *State) SpreadMetaVoters() (*State, error) {
	c := s.clone()
	c.placeMeta()
	if slices.Equal(slices.Sorted(slices.Values(c.MetaVoters)), slices.Sorted(slices.Values(s.MetaVoters))) {
		return nil, ErrNoChange
	}
	return c.raiseEpoch()
}
