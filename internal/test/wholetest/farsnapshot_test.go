//go:build unix

package wholetest

import (
	"context"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// A cut would fail a writer whose timeout is short. The snapshot must fit between two of its writes, which are 1.5 round trips apart.
func TestFarSnapshotFitsBetweenImpatientWrites(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	playScript(t, distantShape(3, 16, time.Millisecond), func(w *world) {
		w.enlarge(distances{equal, roundTrip})
		w.pass(20 * time.Second) // the nodes measure the distance
		writer := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}, MaxAttempts: 1})
		_, err := writer.Put(w.within(patience), "busy", nil)
		w.must(err)
		defer repeatRequests(w, 1, func(context.Context, int) {
			turn := w.within(roundTrip * 3 / 2)
			if _, err := writer.Transact(turn, client.NewTxn(client.TxnTimeout(roundTrip/5)).Put("busy", nil)); err != nil {
				w.fail("a write has not committed before the next one is due: %v", err)
			}
			<-turn.Done()
		})()
		w.pass(time.Second)
		for _, n := range w.nodes {
			w.inTime("a snapshot", snapshotLimit, func(within time.Duration) error {
				for _, err := range n.admin.List(w.within(within), client.ListOptions{Snapshot: true}) {
					if err != nil {
						return err
					}
				}
				return nil
			})
		}
	})
}
