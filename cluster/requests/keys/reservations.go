package keys

import (
	"context"
	"math"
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

// reserveRequest asks for a reservation. Without keys and prefixes it releases it.
type reserveRequest struct {
	which worker.Reservation
	what  worker.ReservedKeys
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
		set, err = router.CallNode(ctx, r, to, &s.reserve, p, reserveRequest{which, worker.ReservedKeys{Keys: keys}})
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
	s.cfg.Router.SendAsync(leader, router.NumberReserve, time.Now().Add(worker.MaxWait), body, func([]byte, traffic.Waits, error) {})
}

func (s *Reservations) reserveLocal(ctx context.Context, p ring.PartitionID, r reserveRequest) (command.ReadSet, error) {
	if len(r.what.Keys)+len(r.what.Prefixes) == 0 {
		s.release(s.cfg.Router.Self(), p, r.which)
		return command.ReadSet{}, nil
	}
	v, err := s.cfg.Executor.Reserve(ctx, p, r.what, r.which)
	if err != nil {
		return command.ReadSet{}, err
	}
	defer v.Close()
	clock, leads := s.cfg.Executor.Clock(p)
	if !leads {
		clock = 0
	}
	if r.which.OfClient() {
		return smallReadSet(v, p, clock, r.what.Keys), nil
	}
	return s.cfg.readSet(v, p, clock, r.what.Keys, nil, budget.Of(ctx).Take)
}

// encodeReserve encodes the node, the ticket, the limit in nanoseconds, the number of keys, and the keys. In a client's reservation, the
// prefixes follow in the same way, and then the age in nanoseconds.
func encodeReserve(p ring.PartitionID, r reserveRequest) []byte {
	b := codec.AppendUvarints(router.AppendPartition(nil, p), uint64(r.which.Node), r.which.Ticket, uint64(r.which.Limit))
	appendAll := func(names [][]byte) {
		b = codec.AppendUvarints(b, uint64(len(names)))
		for _, name := range names {
			b = codec.AppendBytes(b, name)
		}
	}
	appendAll(r.what.Keys)
	if r.which.OfClient() {
		appendAll(r.what.Prefixes)
		b = codec.AppendUvarints(b, uint64(r.which.Age))
	}
	return b
}

func decodeReserve(b []byte) (r reserveRequest, err error) {
	d := codec.NewDecoder(slices.Clone(b)) // the worker keeps the keys after the answer
	r.which.Node = ring.NodeID(d.Uvarint())
	r.which.Ticket = d.Uvarint()
	r.which.Limit = time.Duration(min(d.Uvarint(), uint64(worker.MaxWait)))
	decodeAll := func() (names [][]byte) {
		for range d.Count(1) {
			names = append(names, d.Bytes())
		}
		return names
	}
	r.what.Keys = decodeAll()
	if r.which.OfClient() {
		r.what.Prefixes = decodeAll()
		r.which.Age = time.Duration(d.UpTo(math.MaxInt64))
	}
	return Decoded(&d, r)
}
