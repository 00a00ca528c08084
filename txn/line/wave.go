package line

import (
	"slices"
	"time"
)

// BeginWave begins a wave: tickets that start together, so that they share messages and fsyncs.
func (s *Lines) BeginWave(now time.Time) {
	s.awaited = slices.DeleteFunc(s.awaited, func(t *Ticket) bool { return now.Sub(t.started) >= t.limit })
	s.waveStart, s.waveLimit, s.busy = now, MaxWave, make(map[uint64]bool)
	for _, t := range s.awaited {
		s.busy[t.family] = true
	}
}

// WaveLeft returns how much longer the latest wave lasts at most, 0 if it is over.
func (s *Lines) WaveLeft(now time.Time) time.Duration {
	if n := len(s.awaited); n > 0 && !s.awaited[n-1].started.Before(s.waveStart) {
		return max(min(s.waveLimit, s.awaited[n-1].limit)-now.Sub(s.waveStart), 0)
	}
	return 0
}

// familyOf returns the oldest family that a key of t has, or a new one. So keys that are written together, directly or through others,
// soon are one family, and programs without a common key never are.
func (s *Lines) familyOf(t *Ticket) uint64 {
	family := s.turns + 1
	for _, p := range t.places {
		if p.Line.family > s.turns-s.turns%familyAge {
			family = min(family, p.Line.family)
		}
	}
	return family
}

// FamilyIsBusy reports whether t must skip the latest wave, because its family still runs in an earlier one.
func (s *Lines) FamilyIsBusy(t *Ticket) bool { return s.busy[s.familyOf(t)] }

// JoinWave adds t to the latest wave, and gives its family to all its keys.
func (s *Lines) JoinWave(t *Ticket) {
	t.family, t.limit = s.familyOf(t), MaxWave
	s.turns++
	for _, p := range t.places {
		p.Line.family = t.family
	}
	s.awaited = append(s.awaited, t)
}

// LeaveWave ends the wait for t. The others of its family usually end at about the same time, and get three times as long. Once all of them
// have ended, the latest wave lasts only a quarter longer. So no program sets the pace of another, and equally fast ones stay together.
func (s *Lines) LeaveWave(t *Ticket, now time.Time) {
	if i := slices.Index(s.awaited, t); i >= 0 {
		s.awaited = slices.Delete(s.awaited, i, i+1)
		limit := now.Sub(s.waveStart) * 5 / 4
		for _, other := range s.awaited {
			if other.family == t.family {
				other.limit, limit = min(other.limit, 3*now.Sub(other.started)), MaxWave
			}
		}
		s.waveLimit = min(s.waveLimit, limit)
	}
}
