package meta

import "slices"

// SpreadMetaVoters spreads the voters of the metadata group over the zones. Every change of the placement does that too, but a
// state that a release up to 0.2.0 has stored may have them in one zone. It returns ErrNoChange if the voters are spread.
func (s *State) SpreadMetaVoters() (*State, error) {
	c := s.clone()
	c.placeMeta()
	if slices.Equal(slices.Sorted(slices.Values(c.MetaVoters)), slices.Sorted(slices.Values(s.MetaVoters))) {
		return nil, ErrNoChange
	}
	return c.raiseEpoch()
}
