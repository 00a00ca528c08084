package keyspace

// Usage is what a script has done with its declared keys, by their positions. It predicts the next run, which may have other keys.
// The zero value predicts that all are only read.
type Usage uint64

// The flags of a position. Keys beyond usedPositions have none.
const (
	usageUpdated     Usage = 1 << iota // read and changed
	usageOverwritten                   // changed without a read

	usageBits     = 2
	usedPositions = 64 / usageBits
)

// Updates reports whether the key at position i was read and changed.
func (u Usage) Updates(i int) bool { return u>>(usageBits*i)&usageUpdated != 0 }

// Overwrites reports whether the key at position i was changed without a read.
func (u Usage) Overwrites(i int) bool { return u>>(usageBits*i)&usageOverwritten != 0 }

// Usage returns what v has done with keys. It is zero if v has read others: such a job should find its keys before it takes a turn.
func (v *View) Usage(keys [][]byte) (u Usage) {
	keys = keys[:min(len(keys), usedPositions)]
	for _, e := range v.used {
		if e.read && !contains(keys, e.key) {
			return 0
		}
	}
	for i, key := range keys {
		switch e := v.entries[string(key)]; {
		case e == nil:
		case e.updated():
			u |= usageUpdated << (usageBits * i)
		case e.changed():
			u |= usageOverwritten << (usageBits * i)
		}
	}
	return u
}
