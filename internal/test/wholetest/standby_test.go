//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// playSource plays with a cluster that will get a standby.
func playSource(t *testing.T, nodes, partitions int, tls bool, play func(*world)) {
	playScript(t, quick(shape{seed: 1, nodes: nodes, replicas: min(nodes, 3), partitions: partitions, tls: tls}), play)
}

// loseSite cuts the power of all nodes.
func (w *world) loseSite() {
	for _, n := range w.filter((*node).running) {
		w.kill(n, true)
	}
}

// The source is lost under transfers. The promoted standby equals a restore, and its clients are safe from those of the source.
func TestFailoverToAStandby(t *testing.T) {
	playSource(t, tier.Pick(1, 3), 4, true, func(w *world) {
		old, a, pay := w.operator(), w.newArchive(), newPayments()
		revoked, valid := w.addToken(w.nodes[0]), w.addToken(w.nodes[0])
		stopArchiver, stopPaying := a.start(), pay.start(w, 2, 200*time.Millisecond)
		standby := w.newSite(1, tier.Pick(1, 3), 8)
		defer standby.end()
		c := standby.operator()
		defer standby.follow(a, c)()
		standby.awaitStandby()
		if _, err := standby.nodes[0].admin.Get(w.within(patience), "acct/1"); !errors.Is(err, api.ErrRestoring) {
			w.fail("a get before the promotion: %v", err)
		}

		const repeated = 1_000_000
		_, err := old.Transact(w.within(patience), payment(repeated))
		w.must(err)
		lock, err := old.Lock(w.within(patience), "payout")
		w.must(err)
		cursor := w.cursorOf(w.nodes[0])
		w.must(old.RevokeToken(w.within(patience), revoked.ID))
		revoked.revoked, revoked.maybeRevoked = true, true
		w.pass(5 * time.Second)
		w.loseSite()
		stopPaying()
		stopArchiver()

		promoted := standby.promote(a, archive.PromoteOptions{})
		standby.equalsExtract(a)
		if r, err := c.Transact(w.within(patience), payment(repeated)); err != nil || !r.Replayed {
			w.fail("a repeated payment: %+v, %v", r, err)
		}
		next, err := c.TryLock(w.within(patience), "payout")
		w.must(err)
		if uint64(next.Token()) < uint64(promoted.FirstVersion) || uint64(lock.Token()) >= uint64(promoted.FirstVersion) {
			w.fail("the fencing tokens are %d and then %d, and the first new version is %d", lock.Token(), next.Token(), promoted.FirstVersion)
		}
		if _, err := c.Transact(w.within(patience), client.NewTxn().IfLock("payout", lock.Token()).Add("acct/1", 1)); !errors.Is(err, client.ErrConditionFailed) {
			w.fail("a write with the old fencing token: %v", err)
		}
		if watcher, err := c.Watch(w.within(patience), "", client.WatchFrom(cursor)); err == nil {
			watcher.Close()
			w.fail("a watch continues at a cursor of the source")
		}
		standby.tokens = []*token{revoked, valid}
		standby.becomesWholeWithAnArchive()
	})
}

// A token with only the permission to back up runs the source's archiver. The standby gets that token at its promotion, so the same
// token then archives the promoted cluster.
func TestBackupTokenRunsTheArchiveOfAStandby(t *testing.T) {
	playSource(t, 1, 2, true, func(w *world) {
		created, err := w.operator().CreateToken(w.within(patience), api.TokenRequest{Name: "archiver", Backup: true})
		w.must(err)
		archiveOf := func(site *world) (a *siteArchive, stop func()) {
			a = site.newArchive()
			a.token = created.Token
			return a, a.start()
		}
		a, stopArchiver := archiveOf(w)
		_, err = w.operator().Put(w.within(patience), "wallet", []byte("100")) // after the full backup, so only changes have it
		w.must(err)
		standby := w.newSite(1, 1, 2)
		defer standby.end()
		defer standby.follow(a, standby.operator())()
		standby.awaitStandby()
		w.loseSite()
		stopArchiver()

		standby.promote(a, archive.PromoteOptions{})
		if item, err := standby.operator().Get(w.within(patience), "wallet"); err != nil || string(item.Value) != "100" {
			w.fail("the promoted standby has %+v: %v", item, err)
		}
		w.pass(revocationTime) // until health has the promotion
		if problems := standby.problems(); !slices.Contains(problems, "archive_behind") {
			w.fail("without an archive the problems are %v", problems)
		}
		_, stopArchiver = archiveOf(standby)
		defer stopArchiver()
		standby.makeWhole() // only a report of the archiver ends the warning
	})
}

// A follower and its node are killed at each moment of a step, and so is the promotion. In between, a second follower sends
// all its loads late, while the standby's nodes lose their power in turn.
func TestFailoverAfterKillsAndLateLoads(t *testing.T) {
	tier.Search(t)
	playSource(t, 3, 8, true, func(w *world) {
		a, pay := w.newArchive(), newPayments()
		w.addToken(w.nodes[0])
		stopArchiver, stopPaying := a.start(), pay.start(w, 2, 200*time.Millisecond)
		standby := w.newSite(1, 3, 4)
		defer standby.end()
		c := standby.operator()
		interrupted, loaded := 0, false
		for delay := time.Duration(0); !loaded && !w.failed(); delay += 3 * time.Millisecond {
			s := standby.interrupt(delay, func(ctx context.Context, c archive.StandbyCluster) {
				w.must(archive.RunStandby(ctx, a.config(standby, c), time.Minute))
			})
			if s.Applying != nil {
				interrupted++
			}
			loaded = s.Applied != nil
		}

		slow := &lateCluster{Client: standby.operator(), delay: 9 * time.Second}
		stopSlow, stopQuick := standby.follow(a, slow), standby.follow(a, c)
		for _, n := range slices.Concat(standby.nodes, standby.nodes) {
			w.pass(between(w.rng, 10*time.Second, 12*time.Second))
			standby.awaitFsync(n)
			standby.kill(n, true)
			w.pass(3 * time.Second)
			standby.start(n)
		}
		w.pass(20 * time.Second)
		w.loseSite()
		stopPaying()
		stopArchiver()
		w.pass(15 * time.Second) // for the last late loads
		stopQuick()
		stopSlow()

		states := map[api.StandbyState]int{}
		standby.promote(a, archive.PromoteOptions{DryRun: true})
		for delay := time.Duration(0); states[api.StandbyPromoted] == 0 && !w.failed(); delay += 3 * time.Millisecond {
			s := standby.interrupt(delay, func(ctx context.Context, c archive.StandbyCluster) {
				_, _ = archive.Promote(ctx, a.config(standby, c), archive.PromoteOptions{})
			})
			states[s.State]++
		}
		w.event("%d steps were interrupted, and %d came late. Interrupted promotions have left %v", interrupted, slow.late.Load(), states)
		if interrupted == 0 || slow.late.Load() == 0 || states[api.StandbyPromoting] == 0 {
			w.fail("one of these faults has not occurred")
			return
		}
		standby.equalsExtract(a)
		standby.becomesWholeWithAnArchive()
	})
}

// interrupt runs a command until it has sent a step or a promotion to the first node. After a delay, both lose their power. It returns
// the state of the standby when that node is back.
func (w *world) interrupt(delay time.Duration, command func(context.Context, archive.StandbyCluster)) api.Standby {
	n, c := w.nodes[0], &noticedCluster{Client: w.operator(), sent: make(chan struct{}, 1)}
	stop := routine.Start(w.t.Context(), func(ctx context.Context) { command(ctx, c) })
	select {
	case <-c.sent:
	case <-time.After(time.Minute):
		w.fail("the command sends nothing")
	}
	time.Sleep(delay)
	w.kill(n, true)
	stop()
	c.Close()
	w.start(n)
	w.must(w.await(w.allReady))
	s, err := n.admin.Standby(w.within(time.Minute))
	w.must(err)
	return s
}

func TestKeysDeletedOutOfSightNeverReturn(t *testing.T) {
	tier.Long(t)
	playSource(t, 1, 4, false, func(w *world) {
		old, a := w.operator(), w.newArchive()
		a.MaxLag = 10 * time.Second
		each := func(prefix string, write func(*client.Txn, string) *client.Txn) {
			txn := client.NewTxn()
			for i := range 40 {
				write(txn, fmt.Sprint(prefix, i))
			}
			_, err := old.Transact(w.within(time.Minute), txn)
			w.must(err)
		}
		put := func(txn *client.Txn, key string) *client.Txn { return txn.Put(key, []byte("v")) }
		for _, prefix := range []string{"join/", "gap/", "stays/"} {
			each(prefix, put)
		}
		stopArchiver := a.start()
		standby := w.newSite(1, 1, 8)
		defer standby.end()
		stopFollower := standby.follow(a, standby.operator())
		standby.awaitStandby()

		stopArchiver()
		each("join/", (*client.Txn).Delete)
		w.join() // the replicas that move have empty change logs
		w.makeWhole()
		stopArchiver = a.start()
		standby.awaitStandby()
		stopFollower()
		if !slices.ContainsFunc(a.changes(), func(name string) bool { return len(w.headerOf(name).Whole) > 0 }) {
			w.fail("no file has whole partitions")
		}

		known := a.changes()
		each("gap/", (*client.Txn).Delete)
		w.pass(2 * a.Interval)
		each("later/", put)
		w.pass(2 * a.Interval)
		stopArchiver()
		w.must(os.Remove(a.changes()[len(known)]))
		stopArchiver = a.start() // it begins with a full backup
		defer standby.follow(a, standby.operator())()
		standby.awaitStandby()
		stopArchiver()

		standby.promote(a, archive.PromoteOptions{})
		standby.equalsExtract(a)
		for prefix, want := range map[string]int{"join/": 0, "gap/": 0, "stays/": 40, "later/": 40} {
			if n, err := standby.operator().Count(w.within(patience), prefix); err != nil || n != want {
				w.fail("%d keys begin with %s, want %d: %v", n, prefix, want, err)
			}
		}
	})
}

// changes returns the paths of the files of changes, the oldest first.
func (a *siteArchive) changes() []string {
	names, err := filepath.Glob(filepath.Join(a.dir, "*", "*.changes"))
	a.source.must(err)
	return names
}

func (w *world) headerOf(path string) backupfile.Header {
	file, err := os.Open(path)
	w.must(err)
	defer file.Close()
	r, err := backupfile.NewArchiveReader(file)
	w.must(err)
	defer r.Close()
	return r.Header
}

// An idle source causes no warning. A stalled follower does, and meanwhile no key expires in the standby.
func TestStandbyOfAnIdleSourceAndAStalledFollower(t *testing.T) {
	tier.Long(t)
	playSource(t, 1, 2, false, func(w *world) {
		old, a := w.operator(), w.newArchive()
		defer a.start()()
		standby := w.newSite(1, 1, 8)
		defer standby.end()
		c := standby.operator()
		stopFollower := standby.follow(a, c)
		standby.awaitStandby()
		for range 30 {
			if w.pass(5 * time.Second); len(standby.problems()) > 0 {
				w.fail("the source is idle, and the standby has the problems %v", standby.problems())
			}
		}

		const ttl = 40 * time.Second
		written := time.Now()
		for key, ttl := range map[string]time.Duration{"renewed": ttl, "expires": ttl, "lasts": time.Hour} {
			_, err := old.Put(w.within(patience), key, nil, client.TTL(ttl))
			w.must(err)
		}
		w.pass(5 * time.Second)
		stopFollower()
		before, err := c.Standby(w.within(patience))
		w.must(err)
		for range 5 {
			w.pass(ttl / 2)
			_, err := old.Transact(w.within(patience), client.NewTxn().Touch("renewed", ttl))
			w.must(err)
		}
		after, err := c.Standby(w.within(patience))
		w.must(err)
		if *after.Counts != *before.Counts || !slices.Equal(standby.problems(), []string{"standby_behind"}) {
			w.fail("the counts were %+v and are %+v; the problems are %v", before.Counts, after.Counts, standby.problems())
		}

		w.pass(2 * a.Interval)
		standby.promote(a, archive.PromoteOptions{})
		for key, least := range map[string]time.Duration{"renewed": ttl / 2, "lasts": time.Hour - time.Since(written)} {
			if item, err := c.Get(w.within(patience), key); err != nil || item.TTL < least {
				w.fail("%s has a TTL of %v, want at least %v: %v", key, item.TTL, least, err)
			}
		}
		w.pass(ttl + 2*time.Second)
		for _, key := range []string{"expires", "renewed"} {
			if _, err := c.Get(w.within(patience), key); !errors.Is(err, client.ErrNotFound) {
				w.fail("%s has not expired: %v", key, err)
			}
		}
	})
}

// The nodes restart in turn, as in an upgrade. Then each loses its disk, so in the end all replicas have come from raft snapshots. For a
// while all disks are full.
func TestStandbySurvivesRestartsAndNewDisks(t *testing.T) {
	tier.Search(t)
	playSource(t, 1, 4, false, func(w *world) {
		a, pay := w.newArchive(), newPayments()
		stopArchiver, stopPaying := a.start(), pay.start(w, 1, 500*time.Millisecond)
		standby := w.newSite(1, 3, 8)
		defer standby.end()
		defer standby.follow(a, standby.operator())()
		standby.awaitStandby()
		for _, n := range standby.nodes {
			standby.stopNodes(n)
			standby.start(n)
			standby.awaitStandby()
		}
		for _, n := range standby.nodes {
			standby.kill(n, true)
			standby.giveEmptyDisk(n)
			standby.start(n)
			w.must(standby.await(func() error { return errors.Join(standby.allReady(), standby.checkMembers(n)) }))
			standby.awaitStandby()
		}
		for _, n := range standby.nodes {
			n.disk.free.Store(minFreeBytes * 3 / 4)
		}
		w.pass(80 * time.Second)
		if problems := standby.problems(); !slices.Contains(problems, "standby_behind") {
			w.fail("with full disks the problems are %v", problems)
		}
		standby.mendDisks()
		standby.awaitStandby()
		stopPaying()
		stopArchiver()
		standby.promote(a, archive.PromoteOptions{})
		standby.equalsExtract(a)
		standby.becomesWholeWithAnArchive()
	})
}
