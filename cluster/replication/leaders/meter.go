package leaders

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

const (
	fsyncSeconds = 9                // the last seconds with fsyncs that count
	fsyncLeast   = 5                // of them, for a figure
	fsyncAge     = 30 * time.Second // after which they no longer count

	// Probes is how many of the last probes of a link count.
	Probes = 40
	// lateAfter is how much longer than the fastest recent probe a late one takes. TCP repeats a lost packet after 200 ms or more.
	lateAfter = 150 * time.Millisecond
	baseAge   = time.Minute      // the fastest probe counts for one to two of these
	linkAge   = 15 * time.Second // without an answer, after which a link is down and not lossy

	// stallWeight is how often a probe or an fsync of a second or more counts. It takes more than one stall to make a node sick.
	stallWeight = 3

	deposedAge = time.Minute
	deposedGap = 3 * time.Second // leaderships that are lost within it count once

	// busyBytes is the traffic of a second at which probes may be late because they wait behind it. A lossy link carries less.
	busyBytes = 2 << 20
	busyAge   = 10 * time.Second
)

// Figures are what a node has measured. They travel between nodes as JSON.
type Figures struct {
	// Fsync is the median of the mean fsync times of the last seconds, and FsyncHigh their upper quartile. 0: too few fsyncs.
	Fsync     time.Duration `json:"fsync,omitempty"`
	FsyncHigh time.Duration `json:"fsync_high,omitempty"`
	// Late has, for each node that answers, how many of the last Probes to it were late or lost.
	Late map[ring.NodeID]int `json:"late,omitempty"`
	// Busy says that the node's own traffic may explain late probes.
	Busy bool `json:"busy,omitempty"`
	// Deposed is how often the node has lost leaderships in the last minute without handing them over.
	Deposed int `json:"deposed,omitempty"`
}

// Meter turns a node's measurements into Figures. Times are on one monotonic clock. The zero value is ready.
type Meter struct {
	syncTime  time.Duration // of the fsyncs of this second
	syncs     int
	seconds   []second
	links     map[ring.NodeID]*link
	deposed   []time.Duration
	busyUntil time.Duration
}

type second struct{ end, meanFsync time.Duration }

type link struct {
	late      []bool // the last probes, the oldest first
	knownTill time.Duration

	fastest  [2]time.Duration // round trips: of the period before, and of this one
	periodAt time.Duration    // when the next period begins
}

// Fsync notes an fsync of the raft log.
func (m *Meter) Fsync(took time.Duration) { m.syncTime, m.syncs = m.syncTime+took, m.syncs+1 }

// Deposed notes the loss of a leadership that the node did not hand over.
func (m *Meter) Deposed(now time.Duration) {
	if n := len(m.deposed); n == 0 || now-m.deposed[n-1] >= deposedGap {
		m.deposed = append(m.deposed, now)
	}
}

// Answered notes the round trip of a probe. A node must have one probe in flight at most, so that a pause delays only one.
func (m *Meter) Answered(to ring.NodeID, now, took time.Duration) {
	l := m.links[to]
	if l == nil {
		if m.links == nil {
			m.links = make(map[ring.NodeID]*link)
		}
		l = &link{fastest: [2]time.Duration{took, took}}
		m.links[to] = l
	}
	if now >= l.periodAt {
		l.fastest, l.periodAt = [2]time.Duration{l.fastest[1], took}, now+baseAge
	}
	l.fastest[1], l.knownTill = min(l.fastest[1], took), now+linkAge
	switch delay := took - min(l.fastest[0], l.fastest[1]); {
	case delay >= time.Second:
		l.add(true, stallWeight)
	default:
		l.add(delay >= lateAfter, 1)
	}
}

// Lost notes a probe that was sent and not answered.
func (m *Meter) Lost(to ring.NodeID) {
	if l := m.links[to]; l != nil {
		l.add(true, stallWeight)
	}
}

func (l *link) add(late bool, times int) {
	for range times {
		l.late = append(l.late, late)
	}
	l.late = l.late[max(0, len(l.late)-Probes):]
}

// Late is how many of the last Probes to a node were late or lost.
func (m *Meter) Late(to ring.NodeID) int {
	n := 0
	if l := m.links[to]; l != nil {
		for _, late := range l.late {
			if late {
				n++
			}
		}
	}
	return n
}

// EndSecond must be called every second, with the bytes that the node has exchanged with other nodes in it.
func (m *Meter) EndSecond(now time.Duration, bytes uint64) Figures {
	if bytes >= busyBytes {
		m.busyUntil = now + busyAge
	}
	m.deposed = slices.DeleteFunc(m.deposed, func(at time.Duration) bool { return now-at > deposedAge })
	f := Figures{Late: make(map[ring.NodeID]int), Busy: now < m.busyUntil, Deposed: len(m.deposed)}
	f.Fsync, f.FsyncHigh = m.fsyncs(now)
	for id, l := range m.links {
		if now < l.knownTill {
			f.Late[id] = m.Late(id)
		}
	}
	return f
}

func (m *Meter) fsyncs(now time.Duration) (median, high time.Duration) {
	if m.syncs > 0 {
		s := second{now, m.syncTime / time.Duration(m.syncs)}
		m.seconds = append(m.seconds, s)
		if s.meanFsync >= time.Second {
			m.seconds = append(m.seconds, slices.Repeat([]second{s}, stallWeight-1)...)
		}
		m.seconds = m.seconds[max(0, len(m.seconds)-fsyncSeconds):]
		m.syncTime, m.syncs = 0, 0
	}
	m.seconds = slices.DeleteFunc(m.seconds, func(s second) bool { return now-s.end > fsyncAge })
	if len(m.seconds) < fsyncLeast {
		return 0, 0
	}
	means := make([]time.Duration, len(m.seconds))
	for i, s := range m.seconds {
		means[i] = max(s.meanFsync, 1)
	}
	slices.Sort(means)
	// The median is that of all fsyncSeconds, as if the missing ones had been fast.
	return means[len(means)-fsyncLeast], means[len(means)*3/4]
}
