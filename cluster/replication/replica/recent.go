package replica

// recentTicks is the interval at which a leader notes its last index. In a node it is 300 ms.
const recentTicks = 3

// recentIndex has a leader's last index at the ends of the last two intervals. Members are judged by the older one. A busy group has
// thousands of entries under way, so by the present index no member would ever count as caught up.
type recentIndex struct {
	older, newer uint64
	ticks        int
}

func (x *recentIndex) tick(last uint64) {
	x.ticks++
	if x.ticks%recentTicks == 0 {
		x.older, x.newer = x.newer, last
	}
}

// KeepsUp reports whether a member is replicating, and lacks at most maxLag of the entries that this leader had 3 to 6 ticks ago.
func (r *Replica) KeepsUp(m Member) bool { return m.Replicating && m.Match+maxLag >= r.recent.older }
