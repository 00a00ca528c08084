package worker_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/worker"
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
