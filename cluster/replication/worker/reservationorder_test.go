package worker_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// A node handles each call on a goroutine of its own, so a release can overtake its request.
func TestReservationAfterItsReleaseDelaysNobody(t *testing.T) {
	m, x := ready(t), keyIn(0, "x")
	which := worker.Reservation{Node: 2, Ticket: 1, Limit: time.Second}
	m.worker.EndReservation(0, which)
	late := m.ask(&worker.Op{Kind: worker.Read, Keys: [][]byte{[]byte(x)}, Exact: true, Reserve: &which})
	write := m.ask(put(0, x, "1"))
	m.settle()
	write.want(t, nil)
	late.want(t, worker.ErrLocked)
}

// reserveX asks for a reservation of the key x in a partition.
func reserveX(p ring.PartitionID) *worker.Op {
	op := read(p, "x")
	op.Exact, op.Reserve = true, &worker.Reservation{Node: 2, Ticket: 1, Limit: time.Second}
	return op
}

func TestReservationDelaysOnlyWriters(t *testing.T) {
	m, both, reservation := ready(t), []ring.PartitionID{0, 1}, reserveX(0)
	m.askAndSettle(reservation)
	defer reservation.View.Close()
	for i, ordered := range []bool{false, true} {
		reader := txnPart{p: 0, seq: uint64(1 + i), gets: []string{"x"}, groups: both, ordered: ordered}
		if got := m.vote(reader); got != command.ReplyYes {
			t.Fatalf("a reader gets %v", got)
		}
		m.askAndSettle(reader.commit())
	}
	write := m.askAndWait(put(0, keyIn(0, "x"), "1"))
	m.worker.EndReservation(0, *reservation.Reserve)
	m.settle()
	write.want(t, nil)
}

// Readers pass a reservation, so a stream of them would keep it waiting until its limit. Here a request for x waits for a lock on y.
func TestReservationWaitsOnlyForWriters(t *testing.T) {
	both := []ring.PartitionID{0, 1}
	for name, waiter := range map[string]txnPart{
		"reader": {p: 0, seq: 2, gets: []string{"x", "y"}, groups: both, ordered: true},
		"writer": {p: 0, seq: 2, puts: []string{"x", "y"}, groups: both, ordered: true},
	} {
		t.Run(name, func(t *testing.T) {
			m, holder, reservation := ready(t), txnPart{p: 0, seq: 1, puts: []string{"y"}, groups: both}, reserveX(0)
			m.vote(holder)
			m.askAndWait(waiter.op())
			granted := m.ask(reservation)
			m.settle()
			if reservation.Waited != (name == "writer") {
				t.Errorf("the reservation has waited: %v", reservation.Waited)
			}
			if name == "writer" {
				granted.wantPending(t)
				m.askAndSettle(holder.commit())
				m.askAndSettle(waiter.commit())
			}
			granted.want(t, nil)
			reservation.View.Close()
		})
	}
}

// A reader may wait for the locks that the transaction has in partition 0, and the holder of the reservation for that reader.
func TestPrepareWithLocksWaitsBrieflyForAReservation(t *testing.T) {
	both := []ring.PartitionID{0, 1}
	for name, c := range map[string]struct {
		p       ring.PartitionID
		attempt command.Attempt
		refused bool
	}{"without locks": {0, 2, false}, "with locks": {1, 2, true}, "a late attempt": {1, 9, false}} {
		t.Run(name, func(t *testing.T) {
			m, reservation := ready(t), reserveX(c.p)
			m.askAndSettle(reservation)
			defer reservation.View.Close()
			prepare := m.askAndWait(txnPart{p: c.p, seq: 1, attempt: c.attempt, puts: []string{"x"}, groups: both}.op())
			m.passTicks(100 * time.Millisecond)
			if !c.refused {
				prepare.wantPending(t)
				m.passTicks(200 * time.Millisecond)
			}
			prepare.wantReply(t, command.ReplyNo, command.ReasonConflict)
		})
	}
}

const someTicket = 1 << 63

// reserveForClient asks for a client's reservation in partition 0.
func reserveForClient(ticket uint64, age time.Duration, names ...string) *worker.Op {
	op := &worker.Op{Kind: worker.Read, Reserve: &worker.Reservation{Ticket: someTicket + ticket, Limit: time.Second, Age: age}}
	for _, name := range names {
		op.Keys = append(op.Keys, []byte(keyIn(0, name)))
	}
	return op
}

func TestWriteWaitsForOnlyOneReservation(t *testing.T) {
	m, first := ready(t), reserveForClient(1, 0, "x")
	m.askAndSettle(first)
	second := m.askAndWait(reserveForClient(2, 0, "x"))
	write := m.askAndWait(put(0, keyIn(0, "x"), "1"))
	m.worker.EndReservation(0, *first.Reserve)
	m.settle()
	write.want(t, nil)
	second.want(t, nil)
}

func TestOldestReservationGoesFirst(t *testing.T) {
	m, first := ready(t), reserveForClient(1, 0, "x")
	m.askAndSettle(first)
	young := m.askAndWait(reserveForClient(2, 0, "x"))
	old := m.askAndWait(reserveForClient(3, time.Minute, "x"))
	m.worker.EndReservation(0, *first.Reserve)
	m.settle()
	old.want(t, nil)
	young.wantPending(t)
}

// If y were given away whenever it is free, x and y might never be free together.
func TestReservationOfTwoKeysIsNotOvertaken(t *testing.T) {
	m, first := ready(t), reserveForClient(1, 0, "x")
	m.askAndSettle(first)
	both := m.askAndWait(reserveForClient(2, time.Second, "x", "y"))
	later := m.askAndWait(reserveForClient(3, 0, "y"))
	m.worker.EndReservation(0, *first.Reserve)
	m.settle()
	both.want(t, nil)
	later.wantPending(t)
}

// A name that ends with "*" is a prefix.
func TestReservationWaitsOnlyIfItOverlaps(t *testing.T) {
	reserve := func(ticket uint64, names string) *worker.Op {
		op := reserveForClient(ticket, 0)
		for name := range strings.FieldsSeq(names) {
			if prefix, ok := strings.CutSuffix(name, "*"); ok {
				op.ReservePrefixes = append(op.ReservePrefixes, []byte(prefix))
			} else {
				op.Keys = append(op.Keys, []byte(name))
			}
		}
		return op
	}
	const held = "x de* ab* a* mm"
	for wanted, waits := range map[string]bool{
		"z x": true, "ac": true, "a": true, "z* ac*": true, "d*": true, "m*": true, "mm*": true, "b* mm": true,
		"b": false, "d df xx m": false, "mmm* df* b*": false,
	} {
		t.Run(wanted, func(t *testing.T) {
			m := ready(t)
			m.askAndSettle(reserve(1, held))
			second := m.ask(reserve(2, wanted))
			m.settle()
			if waits {
				second.wantPending(t)
			} else {
				second.want(t, nil)
			}
		})
	}
}

// A client's reservation outlasts its request, so the budget of requests does not limit its memory.
func TestMemoryOfReservationsIsLimited(t *testing.T) {
	m, ticket := ready(t), uint64(0)
	reserveMegabyte := func() *worker.Op {
		ticket++
		op := reserveForClient(ticket, 0)
		for i := range 1024 {
			op.Keys = append(op.Keys, fmt.Appendf(nil, "%512d%512d", ticket, i))
		}
		return op
	}
	first := reserveMegabyte()
	m.askAndSettle(first)
	for range 20 {
		m.ask(reserveMegabyte())
	}
	refused := m.ask(reserveMegabyte())
	m.settle()
	refused.want(t, worker.ErrLocked)
	m.worker.EndReservation(0, *first.Reserve)
	granted := m.ask(reserveMegabyte())
	m.settle()
	granted.want(t, nil)
}
