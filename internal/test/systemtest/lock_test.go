package systemtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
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
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

const lockTTL = time.Second

// TestLocksUnderFaults shows that fencing tokens grow, that no write with an old token takes effect after a newer
// token was issued, and that a client which waits long enough gets the lock. Meanwhile nodes are killed or paused for longer than
// an election takes, and holders are paused for longer than the TTL of their locks.
func TestLocksUnderFaults(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testLocksUnderFaults, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testLocksUnderFaults(t *testing.T) {
	f, c := fleet.StartCluster(t, 3)
	l := startLoad(f, workload.Config{Parts: workload.Locks})
	ctx, cancel := context.WithCancel(t.Context())
	var holders sync.WaitGroup
	defer holders.Wait()
	defer cancel()
	var paused atomic.Int64
	for _, name := range []string{workload.LockName, "uncontended"} {
		holders.Go(func() {
			for ; ctx.Err() == nil; f.Pause(500 * time.Millisecond) {
				if err := pauseHolder(f, c, name); err == nil {
					paused.Add(1)
				} else if !errors.Is(err, errNotLocked) {
					t.Errorf("paused holder: %v", err)
					return
				}
			}
		})
	}
	for i := range 4 {
		l.require(l.Progress(workload.Locks, 2))
		breakNode(f, i)
	}
	f.Eventually("a holder was paused", func() bool { return paused.Load() > 0 || t.Failed() })
	l.finish(f.Nodes...)
	t.Logf("%d holders were paused", paused.Load())
}

// breakNode kills a node, or pauses it until other nodes lead.
func breakNode(f *fleet.Fleet, i int) {
	n := i % 3
	if i%2 == 0 {
		f.Nodes[n].Kill()
		f.Start(n)
	} else {
		f.Nodes[n].Signal(syscall.SIGSTOP)
		f.Pause(4 * time.Second)
		f.Nodes[n].Signal(syscall.SIGCONT)
	}
	f.Ready(n)
}

var errNotLocked = errors.New("the lock was not acquired, because there was no leader")

// pauseHolder runs `ringkv lock`, and pauses it for longer than the TTL of the lock. Afterwards its command must end.
func pauseHolder(f *fleet.Fleet, c *client.Client, name string) error {
	cmd := f.Command(context.Background(), f.Nodes, "lock", name, "--ttl", lockTTL.String(),
		"--", "sh", "-c", "echo $RINGKV_LOCK_TOKEN; exec sleep 300")
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	line, _ := bufio.NewReader(out).ReadString('\n')
	if line == "" {
		_ = cmd.Wait()
		return errNotLocked
	}
	token, err := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
	if err != nil {
		return fmt.Errorf("it printed %q: %w", line, err)
	}
	_ = cmd.Process.Signal(syscall.SIGSTOP)
	err = takeOver(c, name, api.FencingToken(token))
	_ = cmd.Process.Signal(syscall.SIGCONT)
	if ended := cmd.Wait(); err == nil && cmd.ProcessState.ExitCode() != 7 {
		return fmt.Errorf("it ended with %v, want exit code 7", ended)
	}
	return err
}

// takeOver acquires the lock while its holder is paused. A write with that holder's token must have no effect.
func takeOver(c *client.Client, name string, token api.FencingToken) error {
	ctx, cancel := context.WithTimeout(context.Background(), fleet.Patience)
	defer cancel()
	l, err := c.Lock(ctx, name, client.LockTTL(lockTTL))
	for err != nil && ctx.Err() == nil {
		l, err = c.Lock(ctx, name, client.LockTTL(lockTTL))
	}
	if err != nil {
		return fmt.Errorf("its lock was not acquired: %w", err)
	}
	defer l.Unlock(ctx)
	if l.Token() <= token {
		return fmt.Errorf("token %d follows its token %d", l.Token(), token)
	}
	return refusesToken(c, name, token)
}

// refusesToken repeats a write with a former token until the cluster judges its condition. Any other error shows nothing.
func refusesToken(c *client.Client, name string, token api.FencingToken) error {
	ctx, cancel := context.WithTimeout(context.Background(), fleet.Patience)
	defer cancel()
	for {
		_, err := c.Transact(ctx, client.NewTxn().IfLock(name, token).Put(name, nil))
		_, refused := errors.AsType[*client.TxnFailedError](err)
		switch {
		case refused:
			return nil
		case err == nil:
			return fmt.Errorf("a write with its token %d took effect after a newer token was issued", token)
		case ctx.Err() != nil:
			return fmt.Errorf("a write with its token %d gets no answer: %w", token, err)
		}
	}
}
