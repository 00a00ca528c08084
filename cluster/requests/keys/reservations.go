package keys

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// A reservation that is not released ends after reservationTime and the round trips of a read and a commit.
const (
	reservationTime       = time.Second
	reservationRoundTrips = 6
)

// Reservations asks leaders to delay other writers of keys. Package worker has the rules.
type Reservations struct {
	cfg     Config
	reserve router.Method[reserveRequest, command.ReadSet]
}

// reserveRequest asks for a reservation. Without keys it releases it.
type reserveRequest struct {
	which worker.Reservation
	keys  [][]byte
}

// NewReservations returns the Reservations of a node.
func NewReservations(cfg Config) *Reservations {
	s := &Reservations{cfg: cfg}
	s.reserve = router.Register(cfg.Router, router.NumberReserve,
		encodeReserve, decodeReserve, byValue(command.AppendReadSet), command.DecodeReadSet, s.reserveLocal)
	return s
}

// Reserve reserves keys of p, and reads them. Unless it fails, the caller must call release, which does not block.
func (s *Reservations) Reserve(ctx context.Context, p ring.PartitionID, keys [][]byte) (set command.ReadSet, release func(), err error) {
	r := s.cfg.Router
	which := worker.Reservation{Node: r.Self(), Limit: r.Allow(reservationTime, reservationRoundTrips)}
	var leader ring.NodeID
	release = func() { s.release(leader, p, which) }
	err = r.Route(ctx, p, router.Options{Repeatable: true}, func(ctx context.Context, to ring.NodeID) (err error) {
		leader, which.Ticket = to, rand.Uint64()
		set, err = router.CallNode(ctx, r, to, &s.reserve, p, reserveRequest{which, keys})
		if err == nil && to != r.Self() {
			err = budget.Of(ctx).Take(int64(setBytes(&set)))
		}
		if err != nil {
			release()
		}
		return err
	})
	return set, release, router.ReadError(err)
}

func (s *Reservations) release(leader ring.NodeID, p ring.PartitionID, which worker.Reservation) {
	if leader == s.cfg.Router.Self() {
		s.cfg.Executor.Do(func(w *worker.Worker) { w.EndReservation(p, which) })
		return
	}
	body := encodeReserve(p, reserveRequest{which: which})
	s.cfg.Router.SendAsync(leader, router.NumberReserve, time.Now().Add(which.Limit), body, func([]byte, traffic.Waits, error) {})
}

func (s *Reservations) reserveLocal(ctx context.Context, p ring.PartitionID, r reserveRequest) (command.ReadSet, error) {
	if len(r.keys) == 0 {
		s.release(s.cfg.Router.Self(), p, r.which)
		return command.ReadSet{}, nil
	}
	v, err := s.cfg.Executor.Reserve(ctx, p, r.keys, r.which)
	if err != nil {
		return command.ReadSet{}, err
	}
	defer v.Close()
	clock, leads := s.cfg.Executor.Clock(p)
	if !leads {
		clock = 0
	}
	return s.cfg.readSet(v, p, clock, r.keys, nil, budget.Of(ctx).Take)
}

// encodeReserve encodes the node, the ticket, the limit in nanoseconds, the number of keys, and the keys.
func encodeReserve(p ring.PartitionID, r reserveRequest) []byte {
	b := codec.AppendUvarints(router.AppendPartition(nil, p), uint64(r.which.Node), r.which.Ticket, uint64(r.which.Limit), uint64(len(r.keys)))
	for _, key := range r.keys {
		b = codec.AppendBytes(b, key)
	}
	return b
}

func decodeReserve(b []byte) (r reserveRequest, err error) {
	d := codec.NewDecoder(slices.Clone(b)) // the worker keeps the keys after the answer
	r.which.Node = ring.NodeID(d.Uvarint())
	r.which.Ticket = d.Uvarint()
	r.which.Limit = time.Duration(min(d.Uvarint(), uint64(worker.MaxWait)))
	for range d.Count(1) {
		r.keys = append(r.keys, d.Bytes())
	}
	return Decoded(&d, r)
}
