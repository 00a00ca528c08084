package meta

import "github.com/ringkv/ringkv/ring"

// minGainPercent is by how much a regroup must lower the peers or the dangerous pairs. It copies about half of all replicas either way.
const minGainPercent = 20

// Regroup places the replicas by ring.Regroup. It returns ErrNoChange if little would be gained. The caller must check that all members
// run and take replicas. It needs no feature level, since ring.Place keeps the result in every build.
func (s *State) Regroup() (*State, error) {
	next, err := s.clone().placeBy(ring.Regroup)
	if err != nil {
		return nil, err
	}
	gains := func(before, after int) bool { return after < before && 100*(before-after) >= minGainPercent*before }
	before, after := s.Coupling(), next.Coupling()
	if !gains(before.PeerPairs, after.PeerPairs) && !gains(before.DangerousPairs, after.DangerousPairs) {
		return nil, ErrNoChange
	}
	return next, nil
}

// Coupling says how much the nodes depend on each other once all replicas are in place.
func (s *State) Coupling() ring.Coupling { return s.ringPlacement().Coupling() }
