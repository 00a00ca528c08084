package systemtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

const (
	lockNames    = 3
	lockTTL      = time.Second
	lockDuration = 15 * time.Second
)

// lockTest is the state of TestLocksUnderFaults.
type lockTest struct {
	f                                 *fleet.Fleet
	taken, wrote, refused, lost, errs atomic.Int64
	paused                            atomic.Int64 // holders that were paused
	seq                               atomic.Int64
	failure                           chan error // capacity 1: the first violation

	mu     sync.Mutex
	tokens map[string]api.FencingToken             // the largest issued fencing token of each lock
	writes map[string]map[api.Version]guardedWrite // by key and version
}

// guardedWrite is a write to a key that a lock guards.
type guardedWrite struct {
	token api.FencingToken
	seq   int64
}

func newLockTest(f *fleet.Fleet) *lockTest {
	return &lockTest{
		f: f, failure: make(chan error, 1),
		tokens: make(map[string]api.FencingToken), writes: make(map[string]map[api.Version]guardedWrite),
	}
}

func (w *lockTest) fail(format string, args ...any) {
	select {
	case w.failure <- fmt.Errorf(format, args...):
	default:
	}
}

// TestLocksUnderFaults shows that fencing tokens grow, that no write with an old token takes effect after a newer
// token was issued, and that every waiting client gets its lock. Meanwhile nodes are killed or paused for longer than
// an election takes, and holders are paused for longer than the TTL of their locks.
func TestLocksUnderFaults(t *testing.T) {
	tier.Long(t)
	fleet.InWay(t, testLocksUnderFaults, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testLocksUnderFaults(t *testing.T) {
	f, c := fleet.StartCluster(t, 3)
	w := newLockTest(f)
	ctx, cancel := context.WithTimeout(t.Context(), lockDuration)
	defer cancel()
	var wg sync.WaitGroup
	for id := range 9 {
		wg.Go(func() { w.contend(ctx, id) })
	}
	for i := range 2 {
		wg.Go(func() { w.pauseHolders(ctx, i) })
	}
	for i := 0; ctx.Err() == nil; i++ {
		w.breakNode(i)
	}
	wg.Wait()
	f.Ready(0, 1, 2)
	w.finalReads(t, c)
	w.check()
	select {
	case err := <-w.failure:
		t.Error(err)
	default:
	}
	t.Logf("%d locks taken, %d holders paused, %d guarded writes, %d refused, %d locks lost, %d other errors",
		w.taken.Load(), w.paused.Load(), w.wrote.Load(), w.refused.Load(), w.lost.Load(), w.errs.Load())
	if w.taken.Load() < 5 || w.wrote.Load() < 1 || w.refused.Load() < 1 || w.paused.Load() < 1 {
		t.Errorf("too little happened to show anything")
	}
}

// breakNode kills a node, or pauses it until other nodes lead.
func (w *lockTest) breakNode(i int) {
	n := i % 3
	w.f.Pause(time.Second)
	if i%2 == 0 {
		w.f.Nodes[n].Kill()
		w.f.Start(n)
	} else {
		w.f.Nodes[n].Signal(syscall.SIGSTOP)
		w.f.Pause(4 * time.Second)
		w.f.Nodes[n].Signal(syscall.SIGCONT)
	}
	w.f.Ready(n)
}

// contend acquires random locks and writes the keys that they guard.
func (w *lockTest) contend(ctx context.Context, id int) {
	c := w.f.Client()
	defer c.Close()
	rng := rand.New(rand.NewPCG(uint64(id), 11))
	for ctx.Err() == nil {
		name := fmt.Sprintf("lock/%d", rng.IntN(lockNames))
		// The holders keep a lock only briefly, so each client must get it within this time.
		wait, cancel := context.WithTimeout(context.Background(), 60*time.Second)
		before := w.newestToken(name)
		l, err := c.Lock(wait, name, client.LockTTL(lockTTL))
		cancel()
		switch {
		case errors.Is(err, client.ErrUnavailable) && !errors.Is(err, context.DeadlineExceeded):
			w.errs.Add(1) // no leader was found for a while, which is allowed
			continue
		case err != nil:
			w.fail("lock %s was not acquired within a minute: %w", name, err)
			return
		}
		w.recordToken(name, l.Token(), before)
		for range rng.IntN(4) {
			w.write(c, name, l.Token())
		}
		w.unlock(l)
	}
}

func (w *lockTest) unlock(l *client.Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := l.Unlock(ctx); errors.Is(err, api.ErrLockLost) {
		w.lost.Add(1)
	} else if err != nil {
		w.errs.Add(1)
	}
}

func (w *lockTest) newestToken(name string) api.FencingToken {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tokens[name]
}

// recordToken records an issued token. before is the largest token that was known when the lock was requested.
func (w *lockTest) recordToken(name string, token, before api.FencingToken) {
	w.taken.Add(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if token <= before {
		w.fail("lock %s: token %d, requested after token %d was issued", name, token, before)
	}
	w.tokens[name] = max(w.tokens[name], token)
}

// write writes both keys that a lock guards in a transaction that requires the lock, and records their old and new
// values.
func (w *lockTest) write(c *client.Client, name string, token api.FencingToken) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	own := guardedWrite{token, w.seq.Add(1)}
	value := fmt.Appendf(nil, "%d/%d", own.token, own.seq)
	tx := client.NewTxn().IfLock(name, token)
	for _, key := range guardedKeys(name) {
		tx.Get(key).Put(key, value)
	}
	before := w.newestToken(name)
	res, err := c.Transact(ctx, tx)
	var failed *client.TxnFailedError
	switch {
	case errors.As(err, &failed):
		w.refused.Add(1)
	case err != nil:
		w.errs.Add(1)
	case token < before:
		w.fail("lock %s: a write with token %d, sent after token %d was issued, took effect", name, token, before)
	default:
		w.wrote.Add(1)
		for i, key := range guardedKeys(name) {
			if was := res.Results[2*i]; was.Exists {
				w.recordWrite(key, was.Version, string(was.Value))
			}
			w.recordWrite(key, res.Results[2*i+1].Version, string(value))
		}
	}
}

func guardedKeys(name string) []string { return []string{name + "/a", name + "/b"} }

func (w *lockTest) recordWrite(key string, v api.Version, value string) {
	var s guardedWrite
	if _, err := fmt.Sscanf(value, "%d/%d", &s.token, &s.seq); err != nil {
		w.fail("key %s holds %q: %w", key, value, err)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.writes[key] == nil {
		w.writes[key] = make(map[api.Version]guardedWrite)
	}
	if old, ok := w.writes[key][v]; ok && old != s {
		w.fail("key %s has two contents at version %d: %v and %v", key, v, old, s)
	}
	w.writes[key][v] = s
}

// finalReads records the last value of each guarded key.
func (w *lockTest) finalReads(t *testing.T, c *client.Client) {
	t.Helper()
	for i := range lockNames {
		for _, key := range guardedKeys(fmt.Sprintf("lock/%d", i)) {
			item, err := c.Get(t.Context(), key)
			switch {
			case err == nil:
				w.recordWrite(key, item.Version, string(item.Value))
			case !errors.Is(err, client.ErrNotFound):
				t.Errorf("read %s at the end: %v", key, err)
			}
		}
	}
}

// check fails if a write with an old token has a higher version than a write with a newer token.
func (w *lockTest) check() {
	for key, writes := range w.writes {
		for v, s := range writes {
			for later, o := range writes {
				if v < later && s.token > o.token {
					w.fail("key %s: token %d writes version %d, after token %d", key, o.token, later, s.token)
				}
			}
		}
	}
}

// pauseHolders runs `ringkv lock` again and again, and pauses it for longer than the TTL of the lock. Afterwards its
// command must end, and a write with its token must have no effect.
func (w *lockTest) pauseHolders(ctx context.Context, i int) {
	c := w.f.Client()
	defer c.Close()
	name := fmt.Sprintf("lock/%d", i)
	for ctx.Err() == nil {
		if err := w.pauseHolder(c, name); err != nil {
			w.fail("paused holder of %s: %w", name, err)
			return
		}
		w.f.Pause(500 * time.Millisecond)
	}
}

func (w *lockTest) pauseHolder(c *client.Client, name string) error {
	before := w.newestToken(name)
	cmd := w.f.Command(context.Background(), w.f.Nodes, "lock", name, "--ttl", lockTTL.String(),
		"--", "sh", "-c", "echo $RINGKV_LOCK_TOKEN; exec sleep 300")
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	line, _ := bufio.NewReader(out).ReadString('\n')
	if line == "" { // the lock was not acquired, because there was no leader
		w.errs.Add(1)
		_ = cmd.Wait()
		return nil
	}
	number, err := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
	token := api.FencingToken(number)
	if err != nil {
		return fmt.Errorf("it printed %q: %w", line, err)
	}
	w.recordToken(name, token, before)
	w.write(c, name, token)
	w.paused.Add(1)
	_ = cmd.Process.Signal(syscall.SIGSTOP)
	after := w.takeOver(c, name, token)
	_ = cmd.Process.Signal(syscall.SIGCONT)
	w.write(c, name, token)
	ended := cmd.Wait()
	var code *exec.ExitError
	switch {
	case after != nil:
		return after
	case !errors.As(ended, &code) || code.ExitCode() != 7:
		return fmt.Errorf("a paused holder ended with %w, want exit code 7", ended)
	}
	return nil
}

// takeOver acquires the lock while its holder is paused.
func (w *lockTest) takeOver(c *client.Client, name string, token api.FencingToken) error {
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	l, err := c.Lock(ctx, name, client.LockTTL(lockTTL))
	for err != nil && ctx.Err() == nil {
		l, err = c.Lock(ctx, name, client.LockTTL(lockTTL))
	}
	if err != nil {
		return fmt.Errorf("the lock of a paused holder was not acquired within a minute: %w", err)
	}
	w.recordToken(name, l.Token(), token)
	w.write(c, name, l.Token())
	w.unlock(l)
	return nil
}
