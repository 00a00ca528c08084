package systemtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestTokenIsReplacedUnderCommands revokes the token of a watch, of the holder of a lock, and of a command that waits for that lock.
func TestTokenIsReplacedUnderCommands(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := newSecuredFleet(t, 1)
	c := f.StartAll()
	file, ca := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "ca.pem")
	pem, err := f.Command(t.Context(), f.Nodes, "ca").Output()
	if err = errors.Join(err, os.WriteFile(ca, pem, 0o600)); err != nil {
		t.Fatal(err)
	}
	newToken := func() string {
		token, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "shop", ReadAll: true, WriteAll: true})
		if err = errors.Join(err, os.WriteFile(file, []byte(token.Token), 0o600)); err != nil {
			t.Fatal(err)
		}
		return token.ID
	}
	command := func(name string, args ...string) (*exec.Cmd, *testlog.Log) {
		cmd, out := f.Command(t.Context(), f.Nodes, append([]string{name, "--token-file", file, "--ca", ca}, args...)...), &testlog.Log{}
		cmd.Stdout, cmd.Stderr = out, out
		return cmd, out
	}
	old := newToken()
	watch, changes := command("watch", "k")
	holder, held := command("lock", "m", "--ttl", "6s", "--", "cat")
	waiter, waited := command("lock", "m", "--", "true")
	input, err := holder.StdinPipe()
	if err = errors.Join(err, watch.Start(), holder.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = watch.Process.Kill(), watch.Wait() }()
	sees := func(key string) {
		f.Eventually("the watch prints "+key, func() bool {
			_, _ = c.Put(t.Context(), key, nil)
			return strings.Contains(changes.String(), key)
		})
	}
	sees("k-before")
	awaitQueue(f, c, "m", 0)
	if err := waiter.Start(); err != nil {
		t.Fatal(err)
	}
	awaitQueue(f, c, "m", 1)

	newToken()
	if err := c.RevokeToken(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	f.Eventually("all three were refused", func() bool {
		metrics := f.Nodes[0].Metrics()
		return strings.Contains(metrics, `route="/v1/locks/{name}",status="401"} 1`) && strings.Contains(metrics, `route="none",status="401"} 2`)
	})
	sees("k-after")
	awaitQueue(f, c, "m", 1)
	if err := errors.Join(input.Close(), holder.Wait(), waiter.Wait()); err != nil {
		t.Errorf("%v\nholder: %s\nwaiter: %s", err, held.String(), waited.String())
	}
}

// TestGivingUpOnALock shows what the caller and the node make of a wait for a lock that is canceled.
func TestGivingUpOnALock(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 1)
	c := f.StartAll()
	if _, err := c.Lock(t.Context(), "m"); err != nil {
		t.Fatal(err)
	}
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	const callers = 20
	ended := make(chan error, callers)
	for range callers {
		go func() {
			_, err := c.Lock(ctx, "m")
			ended <- err
		}()
	}
	awaitQueue(f, c, "m", callers)
	giveUp()
	for range callers {
		if err := <-ended; !errors.Is(err, context.Canceled) || errors.Is(err, client.ErrUnavailable) {
			t.Error(err)
		}
	}
	f.Eventually("the node counts them", func() bool {
		return strings.Contains(f.Nodes[0].Metrics(), `ringkv_http_requests_total{method="POST",route="/v1/locks/{name}",status="499"} 20`)
	})
	if !strings.Contains(f.Nodes[0].Metrics(), "ringkv_refused_writes_total 0\n") {
		t.Error("the node counts refused writes")
	}
}

// awaitQueue waits until a lock is held, and n requests wait for it.
func awaitQueue(f *fleet.Fleet, c *client.Client, name string, n int) {
	f.T.Helper()
	f.Eventually(fmt.Sprintf("%d wait for lock %s", n, name), func() bool {
		l, err := c.LockState(f.T.Context(), name)
		return err == nil && *l.Waiters == n
	})
}
