package router

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	announceInterval = 2 * time.Second       // without a change
	announceDelay    = 10 * time.Millisecond // gathers changes that come together
	announceGap      = time.Millisecond      // of that delay for each node, so that a node sends at most 1,000 announcements a second
)

// AnnounceSoon has Announce tell the other nodes within milliseconds.
func (r *Router) AnnounceSoon() { routine.Signal(r.changed) }

// Announce tells the other nodes which groups this node leads, on every change and every 2 s, until ctx ends.
func (r *Router) Announce(ctx context.Context, leading func() []wire.Leader) {
	ticks := time.Tick(announceInterval)
	for {
		send := r.peers.RepeatLeaders
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-r.changed:
			if !routine.Sleep(ctx, max(announceDelay, time.Duration(len(r.reach.load()))*announceGap)) {
				return
			}
			send = r.peers.SendLeaders
		}
		if led := leading(); len(led) > 0 {
			r.announce(led, send)
		}
	}
}

func (r *Router) announce(leading []wire.Leader, send func(ring.NodeID, []wire.Leader) bool) {
	for _, p := range r.peers.Peers() {
		if r.RelayTo(p.ID) == 0 {
			send(p.ID, leading)
			continue
		}
		until := time.Now().Add(announceInterval)
		r.SendAsync(p.ID, NumberLeads, until, appendLeads(r.self(), leading), func([]byte, traffic.Waits, error) {}) // the next one repeats it
	}
}

// LearnAnnounced notes which groups another node has announced that it leads.
func (r *Router) LearnAnnounced(from ring.NodeID, leading []wire.Leader) {
	for _, l := range leading {
		r.Learn(ring.PartitionID(l.Partition), from, l.Term)
	}
}

// appendLeads encodes an announcement for a relay: two unused bytes, the leader u32, then the partitions that it leads: number u16,
// term u64.
func appendLeads(leader ring.NodeID, leading []wire.Leader) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 2, 2+4+len(leading)*leadBytes), uint32(leader))
	for _, l := range leading {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(b, l.Partition), l.Term)
	}
	return b
}

const leadBytes = 2 + 8

// learnAnnouncement notes what appendLeads wrote behind the unused bytes.
func (r *Router) learnAnnouncement(b []byte) error {
	if len(b) < 4 || (len(b)-4)%leadBytes != 0 {
		return ErrMalformed
	}
	leader := ring.NodeID(binary.BigEndian.Uint32(b))
	for b = b[4:]; len(b) > 0; b = b[leadBytes:] {
		r.Learn(ring.PartitionID(binary.BigEndian.Uint16(b)), leader, binary.BigEndian.Uint64(b[2:]))
	}
	return nil
}
