package serial

// kinds is a set of edge kinds. An edge from T to U means that T comes before U in every serial order.
type kinds uint8

const (
	ww kinds = 1 << iota // U's append follows T's in a list
	wr                   // U read T's append
	rw                   // T's read misses U's append
)

// edge is an edge of the graph, with its reason for the report.
type edge struct {
	from, to int32
	key      int32 // index in checker.keys
	kind     kinds
	before   int32 // ww, wr: index in appends of from's append; rw: how many values from read
	after    int32 // ww, rw: index in appends of to's append; wr: of the last value that to read
}

// directEdges is the maximum number of edges between the readers and the unread appends of a key. Above it they go through an
// additional node, a hub, which needs readers + appends edges instead of readers × appends. A cycle through a hub counts as one
// edge longer.
const directEdges = 1 << 12

// link adds an edge, unless it is from a transaction to itself.
func (c *checker) link(k *keyHistory, from, to int32, kind kinds, before, after int32) {
	if from != to {
		c.edges = append(c.edges, edge{from, to, k.at, kind, before, after})
	}
}

// connect adds the edges of k.
func (c *checker) connect(k *keyHistory) {
	for i := 1; i < len(k.order); i++ {
		a, b := k.order[i-1], k.order[i]
		c.link(k, k.appends[a].txn, k.appends[b].txn, ww, a, b)
	}
	for i := range k.views {
		if v := &k.views[i]; !v.bad {
			c.connectView(k, v)
		}
	}
	c.connectUnread(k)
}

// connectView adds edges between v and its neighbours: the last append that it read, and the next one. The others follow from
// the edges between appends.
func (c *checker) connectView(k *keyHistory, v *view) {
	if len(v.refs) > 0 {
		ref := v.refs[len(v.refs)-1]
		c.link(k, k.appends[ref].txn, v.txn, wr, ref, ref)
	}
	if len(v.refs) < len(k.order) {
		ref := k.order[len(v.refs)]
		c.link(k, v.txn, k.appends[ref].txn, rw, v.version(), ref)
	}
}

// connectUnread adds edges to the appends that took effect but were not read by another transaction. They come after every
// transaction that read the whole order, and so after all appends in it. Their order among themselves is unknown.
func (c *checker) connectUnread(k *keyHistory) {
	refs := c.unreadAppends(k)
	readers, updater := k.readersOfWhole()
	if updater != nil {
		c.linkReader(k, updater.txn, refs)
	}
	if len(readers)*len(refs) > directEdges {
		c.linkThroughHub(k, readers, refs)
		return
	}
	for _, r := range readers {
		c.linkReader(k, r, refs)
	}
}

// unreadAppends returns the first unread append of each transaction that took effect.
func (c *checker) unreadAppends(k *keyHistory) []int32 {
	var refs []int32
	for i := range k.appends {
		if a := &k.appends[i]; a.pos == absent && c.visible[a.txn] {
			if n := len(refs); n == 0 || k.appends[refs[n-1]].txn != a.txn {
				refs = append(refs, int32(i))
			}
		}
	}
	return refs
}

// readersOfWhole returns the transactions that read the whole order. updater is one that has an unread append itself; readers
// are those that have none. Several updaters are a lost update, which is more severe than any cycle that their edges could
// close.
func (k *keyHistory) readersOfWhole() (readers []int32, updater *view) {
	for i := range k.views {
		v := &k.views[i]
		switch {
		case k.appendsUnreadAtEnd(v):
			updater = v
		case !v.bad && len(v.refs) == len(k.order):
			readers = append(readers, v.txn)
		}
	}
	return readers, updater
}

func (c *checker) linkReader(k *keyHistory, reader int32, refs []int32) {
	for _, ref := range refs {
		c.link(k, reader, k.appends[ref].txn, rw, int32(len(k.order)), ref)
	}
}

// linkThroughHub does for all readers what linkReader does for one. No reader has one of the appends in refs, so the hub closes
// no cycle that does not exist without it. Only the edge into the hub is an rw, so a path through it has one.
func (c *checker) linkThroughHub(k *keyHistory, readers, refs []int32) {
	hub := int32(len(c.txns) + c.hubs)
	c.hubs++
	for _, r := range readers {
		c.link(k, r, hub, rw, int32(len(k.order)), 0)
	}
	for _, ref := range refs {
		c.link(k, hub, k.appends[ref].txn, ww, 0, ref)
	}
}
