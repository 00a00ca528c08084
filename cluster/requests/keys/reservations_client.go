package keys

import (
	"context"
	"encoding/base64"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// ClientReservation identifies what a client has reserved. Only the leaders have state, so any node can use it and end it.
type ClientReservation struct {
	Ticket     command.Version
	Partitions []ring.PartitionID
}

// ID returns the text by which the client names r.
func (r ClientReservation) ID() string {
	b := codec.AppendUvarints(nil, uint64(r.Ticket), uint64(len(r.Partitions)))
	for _, p := range r.Partitions {
		b = codec.AppendUvarints(b, uint64(p))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseReservation is the inverse of ClientReservation.ID. It reports whether id is well-formed.
func ParseReservation(id string) (r ClientReservation, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(id)
	d := codec.NewDecoder(b)
	r.Ticket = command.Version(d.Uvarint())
	for range d.Count(1) {
		r.Partitions = append(r.Partitions, ring.PartitionID(d.UpTo(ring.MaxPartitions-1)))
	}
	return r, err == nil && d.Finish() == nil && r.Ticket&worker.TicketBit != 0 && len(r.Partitions) <= command.MaxTxnItems
}

// maxReservedBytes limits the values that come with a client's reservation. Larger ones gain little from a round trip less.
const maxReservedBytes = 64 << 10

// ReserveForClient has the leaders delay other writers until End is called, or for ttl and the round trips of a read and a commit. It
// asks the partitions in ascending order, so that two callers cannot wait for each other. After an error nothing is reserved.
//
// It returns the items of some of the keys, which may be outdated. An absent key has version 0.
func (s *Reservations) ReserveForClient(ctx context.Context, parts map[ring.PartitionID]worker.ReservedKeys, ttl time.Duration) (
	held ClientReservation, items []Item, _ error) {
	r := s.cfg.Router
	held.Ticket = command.Version(rand.Uint64() | worker.TicketBit)
	which := worker.Reservation{Ticket: uint64(held.Ticket), Limit: r.Allow(ttl, reservationRoundTrips+2*len(parts))}
	began, size := time.Now(), 0
	for _, p := range slices.Sorted(maps.Keys(parts)) {
		which.Age = time.Since(began)
		held.Partitions = append(held.Partitions, p)
		set, err := read(ctx, r, &s.reserve, p, reserveRequest{which, parts[p]})
		if err != nil {
			s.End(held)
			return ClientReservation{}, nil, err
		}
		if size += setBytes(&set); size > maxReservedBytes || len(set.Items) != len(parts[p].Keys) {
			continue
		}
		for i, it := range set.Items {
			stored := storage.Item{Key: parts[p].Keys[i], Value: it.Value, Version: it.Version, ContentType: string(it.ContentType), ExpiresAt: it.ExpiresAt}
			items = append(items, NewItem(stored, p, set.Clock))
		}
	}
	return held, items, nil
}

// smallReadSet reads the keys of a client's reservation. The set is empty if they are large or cannot be read. The client then reads them as
// usual, which also reports any damage.
func smallReadSet(v engine.View, p ring.PartitionID, clock command.Millis, keys [][]byte) command.ReadSet {
	var size int64
	set, err := storage.ReadKeys(v, p, keys, nil, func(n int64) error {
		if size += n; size > maxReservedBytes {
			return budget.ErrTooLarge
		}
		return nil
	})
	if err != nil {
		return command.ReadSet{}
	}
	set.Clock = max(set.Clock, clock)
	return set
}

// End ends a client's reservation. It does not block. If it misses a leader, that one waits until the reservation expires.
func (s *Reservations) End(r ClientReservation) {
	for _, p := range r.Partitions {
		if leader := s.cfg.Router.Leader(p); leader != 0 {
			s.release(leader, p, worker.Reservation{Ticket: uint64(r.Ticket)})
		}
	}
}
