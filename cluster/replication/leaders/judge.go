package leaders

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// Cause is why a node is sick. The values are on the wire, and labels of metrics.
type Cause string

// The causes.
const (
	SlowDisk      Cause = "slow_fsync"
	LossyNetwork  Cause = "lossy_network"
	LostElections Cause = "lost_elections"
)

// A node has a symptom if a figure reaches its limit, and is timesWorse times that of the other nodes. For a node that is sick
// already, half of both is enough.
const (
	fsyncLimit   = 50 * time.Millisecond
	lateLimit    = 9 // of Probes
	deposedLimit = 3
	timesWorse   = 4
)

// In rounds of Judge, which are seconds.
const (
	sickAfter      = 3  // with a symptom, in a row. The figures of other nodes may be that much older.
	firstProbation = 30 // without a symptom, in a row
	maxProbation   = 16 * firstProbation
	relapseWithin  = 600 // a node that falls sick again so soon gets twice the last probation
)

// Verdict says that a node is sick. It travels between nodes as JSON.
type Verdict struct {
	Node  ring.NodeID `json:"node"`
	Cause Cause       `json:"cause"`
	// Figure and Others are the node's figure and that of the other nodes, as of the last symptom: nanoseconds of an fsync, late
	// ones of Probes, or times deposed.
	Figure int64 `json:"figure"`
	Others int64 `json:"others"`
	// Probation is the number of seconds that the node must still be well. It is 0 while the symptom lasts.
	Probation int `json:"probation,omitempty"`
}

// measure is one figure of all nodes.
type measure struct {
	cause Cause
	limit int64
	own   map[ring.NodeID]int64 // by which a node is judged
	usual map[ring.NodeID]int64 // with which other nodes are compared
}

func newMeasure(cause Cause, limit int64) measure {
	return measure{cause, limit, make(map[ring.NodeID]int64), make(map[ring.NodeID]int64)}
}

// measuresOf returns the measures, the most telling cause first: a slow disk or a lossy network also makes a node lose elections.
func measuresOf(figures map[ring.NodeID]Figures) []measure {
	disk, links := newMeasure(SlowDisk, int64(fsyncLimit)), measureLinks(figures)
	for id, f := range figures {
		if f.Fsync > 0 {
			disk.own[id], disk.usual[id] = int64(f.Fsync), int64(f.FsyncHigh)
		}
	}
	return []measure{disk, links, measureElections(figures, links)}
}

// measureElections blames a node only if at least two others are known, and all of them are calm: none was deposed, or has stalled for
// its neighbours. Elections are few, so on an overloaded machine one node may lose most of them by chance.
func measureElections(figures map[ring.NodeID]Figures, links measure) measure {
	m := newMeasure(LostElections, deposedLimit)
	troubled := 0
	for id, f := range figures {
		if f.Deposed > 0 || links.usual[id] >= stallWeight {
			troubled++
		}
	}
	if troubled > 1 || len(figures) < 3 {
		return m
	}
	for id, f := range figures {
		m.own[id], m.usual[id] = int64(f.Deposed), 0
	}
	return m
}

// measureLinks gives each node the lower median of its links. So a node is not blamed for its link to a sick one, and one bad link
// is nobody's fault. A link counts with its worse direction.
func measureLinks(figures map[ring.NodeID]Figures) measure {
	links := make(map[[2]ring.NodeID]int)
	for from, f := range figures {
		for to, late := range f.Late {
			pair := [2]ring.NodeID{min(from, to), max(from, to)}
			links[pair] = max(links[pair], late)
		}
	}
	ofNode := make(map[ring.NodeID][]int)
	for pair, late := range links {
		for _, id := range pair {
			ofNode[id] = append(ofNode[id], late)
		}
	}
	m := newMeasure(LossyNetwork, lateLimit)
	for id, late := range ofNode {
		slices.Sort(late)
		m.usual[id] = int64(late[(len(late)-1)/2])
		if len(late) > 1 && !figures[id].Busy {
			m.own[id] = m.usual[id]
		}
	}
	return m
}

// symptom compares a node with the upper median of the others, so that half of the nodes at most have one.
func (m *measure) symptom(id ring.NodeID, sick bool) (Verdict, bool) {
	limit, times := m.limit, int64(timesWorse)
	if sick {
		limit, times = (limit+1)/2, times/2
	}
	own := m.own[id]
	if own < limit {
		return Verdict{}, false
	}
	var others []int64
	for other, figure := range m.usual {
		if other != id {
			others = append(others, figure)
		}
	}
	if len(others) == 0 {
		return Verdict{}, false
	}
	slices.Sort(others)
	usual := others[len(others)/2]
	return Verdict{Node: id, Cause: m.cause, Figure: own, Others: usual}, own >= times*usual
}

// Judge finds sick nodes. The zero value is ready.
//
//	well ── a symptom for 3 s ──► sick ── no symptom ──► on probation ── for 30 s, or longer after a relapse ──► well
//	                                ▲───────── a symptom ─────┘
type Judge struct {
	round   int
	records map[ring.NodeID]record
}

type record struct {
	sick      bool
	verdict   Verdict
	streak    int // rounds in a row that speak against the present state
	probation int // of the last sickness
	wellSince int // round
}

// Round must be called every second, with the members and the recent figures of those that have sent any. It returns the sick
// ones, ascending.
func (j *Judge) Round(members []ring.NodeID, figures map[ring.NodeID]Figures) []Verdict {
	j.round++
	measures := measuresOf(figures)
	records := make(map[ring.NodeID]record, len(members))
	var sick []Verdict
	for _, id := range slices.Sorted(slices.Values(members)) {
		r := j.records[id]
		v, has := r.symptom(id, measures)
		_, heard := figures[id]
		switch {
		case has && r.sick && v.Cause == LostElections && r.verdict.Cause != LostElections:
			r.improve(j.round, false) // they were lost because of the known cause, and count for a minute
		case has:
			r.worsen(v, j.round)
		case heard: // silence is no sign of health
			r.improve(j.round, true)
		case !r.sick:
			r.streak = 0
		}
		if records[id] = r; r.sick {
			sick = append(sick, r.verdict)
		}
	}
	j.records = records
	return sick
}

func (r *record) symptom(id ring.NodeID, measures []measure) (Verdict, bool) {
	for i := range measures {
		if v, has := measures[i].symptom(id, r.sick && r.verdict.Cause == measures[i].cause); has {
			return v, true
		}
	}
	return Verdict{}, false
}

func (r *record) worsen(v Verdict, round int) {
	r.verdict = v
	if r.streak++; !r.sick && r.streak < sickAfter {
		return
	}
	if !r.sick {
		if round-r.wellSince > relapseWithin {
			r.probation = 0
		}
		r.probation = min(max(firstProbation, 2*r.probation), maxProbation)
	}
	r.sick, r.streak = true, 0
}

func (r *record) improve(round int, mayEnd bool) {
	if !r.sick {
		r.streak = 0
		return
	}
	r.streak++
	r.verdict.Probation = max(1, r.probation-r.streak)
	if mayEnd && r.streak >= r.probation {
		r.sick, r.streak, r.wellSince = false, 0, round
	}
}

// Merge returns one verdict for each node that any judge finds sick, ascending. All nodes merge the verdicts of all, so that they
// agree. It prefers verdicts with a symptom that lasts, then those with a longer probation, then earlier ones.
func Merge(verdicts ...[]Verdict) []Verdict {
	merged := make(map[ring.NodeID]Verdict)
	for _, v := range slices.Concat(verdicts...) {
		if old, ok := merged[v.Node]; !ok || old.Probation > 0 && (v.Probation == 0 || v.Probation > old.Probation) {
			merged[v.Node] = v
		}
	}
	return slices.SortedFunc(maps.Values(merged), func(a, b Verdict) int { return cmp.Compare(a.Node, b.Node) })
}
