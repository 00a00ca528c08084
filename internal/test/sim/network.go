package sim

import (
	"bytes"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// network delays, duplicates, reorders and loses messages between nodes.
type network struct {
	w          *world
	blocked    map[link]bool
	loss       float64
	duplicates float64
	maxDelay   time.Duration // of most messages
	lateCopies float64       // fraction of transaction and lock commands that are delivered again much later
}

// link is one direction between two nodes, by index.
type link struct{ from, to int }

func newNetwork(w *world) network {
	return network{
		w: w, blocked: make(map[link]bool), loss: 0.01, duplicates: 0.01, maxDelay: 8 * time.Millisecond, lateCopies: lateCopyRate,
	}
}

// transmit returns the delay of a message, and false if the message is lost.
func (n *network) transmit(from, to *node) (time.Duration, bool) {
	w := n.w
	d := w.randomDuration(200*time.Microsecond, n.maxDelay)
	if w.chance(0.02) {
		d += w.randomDuration(0, 10*n.maxDelay)
	}
	ok := from == to || !n.blocked[link{from.index, to.index}] && !w.chance(n.loss)
	return d, ok
}

// carry calls arrive after the delay of a message, unless it is lost.
func (w *world) carry(from, to *node, arrive func()) {
	if d, ok := w.net.transmit(from, to); ok {
		w.after(d, arrive)
	}
}

// endFaults makes the network reliable.
func (n *network) endFaults() {
	clear(n.blocked)
	n.loss, n.duplicates, n.maxDelay, n.lateCopies = 0, 0, 4*time.Millisecond, 0
}

// outbox sends the messages of the worker of one process.
type outbox struct {
	n     *node
	pid   int
	queue []packet
}

// packet is an encoded raft message.
type packet struct {
	to   ring.NodeID
	body []byte
	kind raftpb.MessageType
}

var _ worker.Outbox = (*outbox)(nil)

// Send implements worker.Outbox. It encodes the message at once, like the transport, because raft reuses its memory.
func (o *outbox) Send(to ring.NodeID, group ring.PartitionID, m *raftpb.Message) bool {
	o.queue = append(o.queue, packet{to, wire.AppendRaft(nil, uint16(group), m), m.GetType()})
	o.n.noteVote(group, m)
	if m.GetType() == raftpb.MsgVoteResp && !m.GetReject() && o.n.w.triggersCrash(voteCrashRate) {
		o.n.crashAfterVote()
	}
	return true
}

// Flush implements worker.Outbox.
func (o *outbox) Flush() {
	for _, p := range o.queue {
		o.n.w.sendPacket(o.n, p)
	}
	o.queue = o.queue[:0]
	o.n.interleave()
}

// sendPacket sends a packet once or twice.
func (w *world) sendPacket(from *node, p packet) {
	to := w.nodeByID(p.to)
	if to == nil {
		return
	}
	copies := 1
	if w.chance(w.net.duplicates) {
		copies = 2
	}
	for range copies {
		if d, ok := w.net.transmit(from, to); ok {
			w.after(d, func() { w.deliver(to, p) })
		}
	}
}

func (w *world) deliver(to *node, p packet) {
	if to.worker == nil || len(to.inbox) >= maxInbox {
		return
	}
	group, m, err := wire.DecodeRaft(p.body)
	if err != nil {
		w.violate("decode a message of type %v: %w", p.kind, err)
		return
	}
	w.traceEvent("message", uint64(to.index)<<32|uint64(group), uint64(p.kind)<<48|m.GetTerm()<<32|m.GetIndex())
	to.enqueue(func(wk *worker.Worker) { wk.Deliver(ring.PartitionID(group), m) })
}

// SendSnapshot implements worker.Outbox. It writes the snapshot at once, but delivers it later. Like in a real transfer, the view
// stays open until then, and must still have the same contents.
func (o *outbox) SendSnapshot(s worker.OutgoingSnapshot) {
	w, from, pid := o.n.w, o.n, o.pid
	var data buffer
	err := snapshot.Write(s.View, s.Group, &data)
	body := wire.AppendRaft(nil, uint16(s.Group), s.Message)
	target := replica.ID(s.Message.GetTo())
	report := func(ok bool) {
		if from.pid == pid && from.worker != nil {
			from.enqueue(func(wk *worker.Worker) { wk.SnapshotSent(s, ok) })
		}
	}
	if err != nil {
		s.View.Close()
		w.violate("node %s: write snapshot of partition %d: %w", from.name, s.Group, err)
		return
	}
	read := data
	if change := w.cfg.Bugs.Snapshot; change != nil {
		data = change(w.rng, data)
	}
	w.after(w.randomDuration(5*time.Millisecond, 200*time.Millisecond), func() {
		to := w.nodeByID(target.Node())
		if from.pid == pid {
			from.checkView(s, read)
		}
		s.View.Close()
		d, there := w.net.transmit(from, from)
		if to != nil {
			d, there = w.net.transmit(from, to)
		}
		there = there && to != nil && to.worker != nil && from.pid == pid
		if there {
			w.stats.SnapshotsSent++
			to.receiveSnapshot(s.Group, body, data)
			_, there = w.net.transmit(to, from) // the response may be lost
		}
		w.after(d, func() { report(there) })
	})
}

// checkView checks that a view still has the contents that it had when it was opened.
func (n *node) checkView(s worker.OutgoingSnapshot, first buffer) {
	var again buffer
	if err := snapshot.Write(s.View, s.Group, &again); err != nil {
		n.w.violate("node %s: reread the view of partition %d: %w", n.name, s.Group, err)
	} else if !bytes.Equal(first, again) {
		n.w.violate("node %s: the view of partition %d has changed while it was open", n.name, s.Group)
	}
}

// buffer is an io.Writer that keeps what is written.
type buffer []byte

// Write implements io.Writer.
func (b *buffer) Write(p []byte) (int, error) {
	*b = append(*b, p...)
	return len(p), nil
}
