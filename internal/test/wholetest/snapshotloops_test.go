//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// snapshotRoundTrips is the bound of cluster/requests/rangecut/DESIGN.md.
const snapshotRoundTrips = 54

// sumAccounts expects that a snapshot of the accounts adds up to 0, and returns how long it took.
func (w *world) sumAccounts(ctx context.Context, c *client.Client) time.Duration {
	began, sum := time.Now(), 0
	for it, err := range c.List(ctx, client.ListOptions{Prefix: "acct/", Snapshot: true}) {
		if ctx.Err() != nil {
			return time.Since(began)
		}
		if err != nil {
			w.fail("a snapshot, after %v: %v", time.Since(began), err)
			return 0
		}
		n, _ := strconv.Atoi(string(it.Value))
		sum += n
	}
	if sum != 0 {
		w.fail("the accounts add up to %d", sum)
	}
	return time.Since(began)
}

// transferInPairs has clients transfer within so many pairs of keys, and counts the commits.
func (w *world) transferInPairs(prefix string, clients, pairs int, commits *atomic.Int64) (stop func()) {
	app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
	return repeatRequests(w, clients, func(ctx context.Context, i int) {
		from, to := fmt.Sprint(prefix, "a", i%pairs), fmt.Sprint(prefix, "b", i%pairs)
		if _, err := app.Transact(ctx, client.NewTxn().Add(from, -1).Add(to, 1)); err == nil {
			commits.Add(1)
		}
	})
}

func TestLoopsOfSnapshotsStarveNobody(t *testing.T) {
	const roundTrip, period = 100 * time.Millisecond, 10 * time.Second
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, roundTrip})
		w.pass(8 * time.Second) // the nodes measure the distance
		var inside, outside atomic.Int64
		defer w.transferInPairs("acct/", 8, 8, &inside)()
		defer w.transferInPairs("other/", 4, 4, &outside)()
		w.pass(period)
		calmInside, calmOutside := inside.Swap(0), outside.Swap(0)
		defer repeatRequests(w, 12, func(ctx context.Context, i int) {
			time.Sleep(time.Duration(i) * roundTrip)
			if took := w.sumAccounts(ctx, w.nodes[i%3].admin); took > snapshotRoundTrips*roundTrip {
				w.fail("a snapshot takes %v", took)
			}
		})()
		w.pass(period)
		w.event("commits in the range: %d, then %d; outside: %d, then %d", calmInside, inside.Load(), calmOutside, outside.Load())
		if inside.Load() < calmInside/2 || outside.Load() < calmOutside*9/10 {
			w.fail("the readers slow the writers too much")
		}
		for range 3 {
			_, err := readAll(w.nodes[1].admin.Backup(w.within(20*roundTrip), ""))
			w.must(err)
		}
	})
}

// An archiver has one attempt for each file, and pauses for 50 to 55 times its length (A5 of cluster/requests/consistentcut/DESIGN.md).
func TestArchiverAdvancesBesideLoopsOfSnapshots(t *testing.T) {
	const roundTrip, files = 100 * time.Millisecond, 3
	const holdLimit = 200*time.Millisecond + 4*roundTrip
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, roundTrip})
		w.pass(8 * time.Second)
		defer w.transferInPairs("acct/", 2, 2, new(atomic.Int64))()
		defer repeatRequests(w, 6, func(ctx context.Context, i int) {
			time.Sleep(time.Duration(i) * roundTrip)
			w.sumAccounts(ctx, w.nodes[i%3].admin)
		})()
		w.pass(2 * time.Second)
		positionOf := func(file []byte, err error) []byte {
			w.must(err)
			r, err := backupfile.NewArchiveReader(bytes.NewReader(file))
			w.must(err)
			defer r.Close()
			return r.Header.Position
		}
		archiver := w.nodes[1].admin
		position := positionOf(readAll(archiver.Backup(w.within(20*roundTrip), "")))
		for range files {
			position = positionOf(readAll(archiver.Changes(w.within(60*holdLimit), position)))
		}
	})
}

func TestSnapshotBesideACrowd(t *testing.T) {
	tier.Long(t)
	const roundTrip, clients = 100 * time.Millisecond, 2000
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, roundTrip})
		w.pass(8 * time.Second)
		defer w.transferInPairs("acct/", clients, 2, new(atomic.Int64))()
		for _, n := range w.nodes {
			w.pass(time.Second)
			took := w.sumAccounts(w.within(time.Minute), n.admin)
			if w.event("a snapshot takes %v", took); took > snapshotRoundTrips*roundTrip {
				w.fail("that is over %d round trips", snapshotRoundTrips)
			}
		}
	})
}
