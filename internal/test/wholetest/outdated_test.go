//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A node is down while a command ends the refusal of keys. It returns with outdated replicas, and needs raft snapshots.
func TestNoRefusalBesideANodeThatMissedTheCommand(t *testing.T) {
	for _, c := range []struct {
		name            string
		partitions, mib int
		mustLead        bool // a node leads nothing in the first minute after its return, so the snapshots must take longer
		inGate          string
	}{
		{"short snapshots", 4, 4, false, "promotion"},
		{"one partition", 1, 4, false, ""},
		{"long snapshots", 8, 80, true, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			playRefusals(t, c.partitions, 0, c.inGate, func(w *world, command func()) {
				away := w.nodes[2]
				w.kill(away, false)
				w.pass(5 * time.Second)
				command()
				defer w.forbidRefusals(w.nodes[:2]...)()

				// A leader keeps its log for an absent member until that lacks 12 MiB, and more than the partition has.
				w.putMiB(c.mib)
				for range 4 {
					w.putMiB(4)
				}
				w.pass(5 * time.Second)
				w.start(away)
				defer w.forbidRefusals(away)()
				led := false
				w.require(func() error {
					led = led || w.local(away).Copies > 0 && w.leadsAny(away)
					return w.checkCopied(away, c.mib)
				})
				if c.mustLead && !led && !w.failed() {
					w.fail("%v has led no partition during its snapshots", away)
				}
				w.require(w.allReady)
				w.pass(5 * time.Second)
			})
		})
	}
}

// A command ends the refusal of keys while a new node replaces an old one. A snapshot from before the command is on its way. With several
// partitions, a replica has just left its group, and never learns of the command.
func TestNoRefusalWhileReplicasMove(t *testing.T) {
	const mib = 8
	for _, c := range []struct {
		name       string
		partitions int
		inGate     string
	}{
		{"four partitions", 4, "resume"},
		{"one partition", 1, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			playRefusals(t, c.partitions, mib, c.inGate, func(w *world, command func()) {
				old := w.nodes[2]
				next := w.join()
				w.awaitAdmission(next)
				old.drained = true
				w.tell(old)
				// The old node soon deletes a replica that has left its group, so await would poll too slowly.
				for end := time.Now().Add(bound); time.Now().Before(end) && !w.failed(); w.pass(20 * time.Millisecond) {
					if w.local(next).Copies > 0 && w.countMoves() == w.largePartitions() {
						break
					}
				}
				command()
				defer w.forbidRefusals(w.nodes...)()
				if w.local(next).Copies == 0 || w.countMoves() == 0 {
					w.fail("no replica moves at the end of the command")
				}
				w.require(func() error { return errors.Join(w.checkCopied(next, mib/2), w.checkMembers(next), w.allReady()) })
				w.pass(5 * time.Second)
			})
		})
	}
}

// playRefusals plays once for each command that ends a refusal of keys. The cluster has three nodes and mib MiB of values. It refuses keys
// until play calls command. Raft snapshots take a second for each MiB. The gate runs only the command named inGate.
func playRefusals(t *testing.T, partitions, mib int, inGate string, play func(w *world, command func())) {
	for _, c := range []struct {
		name  string
		begin func(w *world, mib int) (command func())
	}{
		{"promotion", (*world).beginStandby},
		{"resume", (*world).beginSuspension},
		{"restore", (*world).beginRestore},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != inGate {
				tier.Search(t)
			}
			tier.Long(t)
			runScript(t, quick(shape{seed: 1, nodes: 3, replicas: 3, partitions: partitions, copyRate: cluster.MinCopyRate}), func(w *world) {
				w.form()
				w.require(w.allReady)
				command := c.begin(w, mib)
				w.pass(2 * time.Second)
				for _, n := range w.nodes {
					if _, err := n.admin.Get(w.within(patience), "k", client.Stale()); !isRefusal(err) {
						w.fail("a stale get at %v before the command: %v", n, err)
					}
				}
				play(w, func() {
					command()
					w.event("the %s has ended", c.name)
				})
			})
		})
	}
}

// newSource starts a site of one node with mib MiB of values. The end of the test ends it.
func (w *world) newSource(mib int) *world {
	source := w.newSite(1, 1, w.shape.partitions)
	w.t.Cleanup(source.end)
	source.putMiB(mib)
	return source
}

func (w *world) beginStandby(mib int) (promote func()) {
	source := w.newSource(mib)
	defer source.loseSite()
	a := source.newArchive()
	defer a.start()()
	defer w.follow(a, w.operator())()
	w.awaitStandby()
	return func() { w.promote(a, archive.PromoteOptions{}) }
}

func (w *world) beginSuspension(mib int) (resume func()) {
	w.putMiB(mib)
	w.suspend()
	return func() { w.must(w.nodes[0].admin.EndSuspension(w.within(time.Minute))) }
}

// beginRestore sends all of a backup but its last bytes.
func (w *world) beginRestore(mib int) (finish func()) {
	source := w.newSource(mib)
	defer source.loseSite()
	file, err := readAll(source.operator().Backup(w.within(time.Minute), ""))
	w.must(err)
	body, feed := io.Pipe()
	restored, ctx := make(chan error, 1), w.within(5*time.Minute)
	go func() {
		_, err := w.nodes[0].admin.Restore(ctx, body)
		restored <- err
	}()
	last := len(file) - 10
	_, _ = feed.Write(file[:last])
	return func() {
		_, _ = feed.Write(file[last:])
		_ = feed.Close()
		w.must(<-restored)
	}
}

// largePartitions returns how many partitions get large values. The others are copied at once.
func (w *world) largePartitions() int { return min(2, w.shape.partitions) }

// putMiB writes mib values of 1 MiB that cannot be compressed. It spreads them over the large partitions.
func (w *world) putMiB(mib int) {
	c, keys, value := w.operator(), w.probeKeys(), make([]byte, 1<<20)
	for i := range mib {
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value)
		_, err := c.Put(w.within(time.Minute), fmt.Sprintf("{%s}/%d", keys[i%w.largePartitions()], i), value)
		w.must(err)
	}
}

// require awaits a check, and fails the run if it does not pass.
func (w *world) require(check func() error) {
	if err := w.await(check); err != nil && !w.failed() {
		w.fail("%v", err)
	}
}

// local returns what a node knows by itself, or the zero value until it has started.
func (w *world) local(n *node) monitor.Local {
	if started := n.process.node.Load(); started != nil {
		return started.Local(w.within(patience))
	}
	return monitor.Local{}
}

// checkCopied returns an error unless a node has received at least mib MiB in raft snapshots, and receives none now.
func (w *world) checkCopied(n *node, mib int) error {
	if l := w.local(n); l.Copies > 0 || l.Received < uint64(mib)<<20 {
		return fmt.Errorf("%v has received %d bytes of snapshots, and %d are running", n, l.Received, l.Copies)
	}
	return nil
}

func (w *world) countMoves() int {
	moves, err := w.nodes[0].admin.Moves(w.within(patience))
	w.must(err)
	return len(moves)
}

func (w *world) leadsAny(n *node) bool {
	return slices.ContainsFunc(w.probeKeys(), func(key string) bool {
		at, err := w.nodes[0].admin.Locate(w.within(patience), key)
		return err == nil && at.Leader == n.name
	})
}

// errHealthRefuses is returned when health speaks of a standby, a restore or a suspension.
var errHealthRefuses = errors.New("health reports a refusal")

func isRefusal(err error) bool {
	return errors.Is(err, client.ErrRestoring) || errors.Is(err, client.ErrSuspended) || errors.Is(err, errHealthRefuses)
}

// forbidRefusals repeats all requests of requestsAt at some nodes until stop is called. None may be refused, and each must succeed once.
// Other errors are allowed, because leaders change. A node that is not ready at the call takes part from when it is.
func (w *world) forbidRefusals(nodes ...*node) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var all sync.WaitGroup
	for _, n := range nodes {
		requests := w.requestsAt(n)
		all.Go(func() {
			for w.checkReady(n) != nil && ctx.Err() == nil {
				routine.Sleep(ctx, 10*time.Millisecond)
			}
			for _, name := range slices.Sorted(maps.Keys(requests)) {
				all.Go(func() { w.repeatUnrefused(ctx, fmt.Sprint(name, " at ", n), requests[name]) })
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// repeatUnrefused repeats a request until ctx ends or the request is refused. The pauses grow from 10 ms to a second.
func (w *world) repeatUnrefused(ctx context.Context, name string, request func(context.Context) error) {
	succeeded, last := false, errors.New("the node was not ready")
	for pause := 10 * time.Millisecond; ctx.Err() == nil; pause = min(2*pause, time.Second) {
		if last = request(ctx); isRefusal(last) {
			w.fail("%s: %v", name, last)
			return
		}
		succeeded = succeeded || last == nil
		routine.Sleep(ctx, pause)
	}
	if !succeeded && !w.failed() {
		w.fail("%s has never succeeded: %v", name, last)
	}
}

// requestsAt returns requests of every kind for every partition, by their names. Each makes one attempt at a node.
func (w *world) requestsAt(n *node) map[string]func(context.Context) error {
	c, keys := w.oneAttemptAt(n), w.probeKeys()
	reads, writes := client.NewTxn(), client.NewTxn()
	var puts []client.KeyValue
	for _, key := range keys {
		own := fmt.Sprintf("{%s}/%v", key, n)
		reads.Get(key)
		writes.Put(own+"/transaction", nil)
		puts = append(puts, client.KeyValue{Key: own + "/batch"})
	}
	requests := map[string]func(context.Context) error{
		"reading transaction": func(ctx context.Context) error { return errorOf(c.Transact(ctx, reads)) },
		"writing transaction": func(ctx context.Context) error { return errorOf(c.Transact(ctx, writes)) },
		"count":               func(ctx context.Context) error { return errorOf(c.Count(ctx, "probe/")) },
		"listing": func(ctx context.Context) error {
			return errorOf(countListed(ctx, c, client.ListOptions{Prefix: "probe/"}))
		},
		"snapshot listing": func(ctx context.Context) error {
			return errorOf(countListed(ctx, c, client.ListOptions{Prefix: "probe/", Snapshot: true}))
		},
		"batch of gets": func(ctx context.Context) error {
			results, err := c.GetMany(ctx, keys)
			for _, r := range results {
				err = errors.Join(err, errorOf(r, r.Err))
			}
			return err
		},
		"batch of puts": func(ctx context.Context) error {
			results, err := c.PutMany(ctx, puts)
			for _, r := range results {
				err = errors.Join(err, r.Err)
			}
			return err
		},
		"watch": func(ctx context.Context) error {
			watcher, err := c.Watch(ctx, "probe/")
			if err == nil {
				watcher.Close()
			}
			return err
		},
		"health": func(ctx context.Context) error {
			h, err := c.Health(ctx)
			text := fmt.Sprintf("%+v", h)
			if refusalWords.MatchString(text) {
				return fmt.Errorf("%w: %s", errHealthRefuses, text)
			}
			return err
		},
	}
	for p, key := range keys {
		own := fmt.Sprintf("{%s}/%v", key, n)
		maps.Copy(requests, map[string]func(context.Context) error{
			fmt.Sprint("get in partition ", p):       func(ctx context.Context) error { return errorOf(c.Get(ctx, key)) },
			fmt.Sprint("stale get in partition ", p): func(ctx context.Context) error { return errorOf(c.Get(ctx, key, client.Stale())) },
			fmt.Sprint("put in partition ", p):       func(ctx context.Context) error { return errorOf(c.Put(ctx, own, nil)) },
			fmt.Sprint("lock in partition ", p): func(ctx context.Context) error {
				lock, err := c.TryLock(ctx, own)
				if err != nil {
					return err
				}
				return errors.Join(errorOf(c.LockState(ctx, own)), lock.Unlock(ctx))
			},
		})
	}
	return requests
}

var refusalWords = regexp.MustCompile(`(?i)standby|restor|suspen`)

// errorOf returns the error of a request. A missing key is no error.
func errorOf(_ any, err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	return err
}
