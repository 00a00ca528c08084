package sim

import (
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// appliedSpan is the first and the last index at which replicas of a group were seen to have applied an entry of one term.
type appliedSpan struct{ term, first, last uint64 }

const termCheckInterval = 200 * time.Millisecond

// watchTerms checks that the entries which replicas have applied fit into one log (State Machine Safety in the raft paper): terms
// never fall along a log.
func (w *world) watchTerms() {
	spans := make(map[ring.PartitionID][]appliedSpan)
	groups := w.allGroups()
	var look func()
	look = func() {
		for _, n := range w.runningNodes() {
			v := n.engine.View()
			for _, p := range groups {
				if m, err := layout.ReadMeta(v, p); err == nil && m.Applied > 0 {
					spans[p] = n.addApplied(spans[p], p, m.Applied, m.AppliedTerm)
				}
			}
			v.Close()
		}
		if !w.finished {
			w.after(termCheckInterval, look)
		}
	}
	look()
}

func (n *node) addApplied(spans []appliedSpan, p ring.PartitionID, index, term uint64) []appliedSpan {
	known := false
	for i := range spans {
		switch s := &spans[i]; {
		case s.term == term:
			s.first, s.last, known = min(s.first, index), max(s.last, index), true
		case s.term < term && s.last >= index, s.term > term && s.first <= index:
			n.w.violate("partition %d: node %s has applied entry %d of term %d, but entries %d to %d of term %d were applied too",
				p, n.name, index, term, s.first, s.last, s.term)
		}
	}
	if !known {
		spans = append(spans, appliedSpan{term, index, index})
	}
	return spans
}
