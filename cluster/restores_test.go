package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func (c *testCluster) backup(prefix string) []byte {
	c.t.Helper()
	var out bytes.Buffer
	c.must("back up", c.nodes[len(c.nodes)-1].backups.Write(c.t.Context(), []byte(prefix), func() io.Writer { return &out }))
	return out.Bytes()
}

func (c *testCluster) count() int {
	c.t.Helper()
	page, err := c.nodes[0].List(c.t.Context(), listing.List{Limit: 10_000, MaxBytes: 64 << 20, KeysOnly: true})
	c.must("list", err)
	return len(page.Items)
}

// TestRestoreElsewhere restores the backup of three nodes into one with other settings.
func TestRestoreElsewhere(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		from := newTestCluster(t, 3)
		writes := []keys.Write{
			{Key: []byte("long"), Value: []byte(strings.Repeat("long value ", 100_000)), ContentType: "text/plain"},
			{Key: []byte("temporary"), Value: []byte("x"), TTL: time.Hour},
			{Key: []byte("empty")},
		}
		for i := range 3000 {
			writes = append(writes, keys.Write{Key: fmt.Appendf(nil, "key/%d", i), Value: fmt.Appendf(nil, "value %d", i)})
		}
		sem := make(chan error, len(writes))
		for _, w := range writes {
			go func() {
				_, _, err := from.nodes[0].Write(t.Context(), w)
				sem <- err
			}()
		}
		for range writes {
			from.must("write", <-sem)
		}
		_, err := from.nodes[0].tokens.Create(t.Context(), [32]byte{7}, meta.Token{Name: "shop", Append: []string{"ledger/"}}, 0)
		from.must("create token", err)
		file := from.backup("")

		to := newTestCluster(t, 1, func(c *Config) { c.Partitions = 16 })
		n := to.nodes[0]
		_, err = n.restores.Restore(t.Context(), bytes.NewReader(file[:len(file)-50]), backups.RestoreOptions{})
		if !errors.Is(err, backups.ErrBadBackup) || !strings.Contains(err.Error(), "DELETE /v1/admin/restore") {
			t.Fatalf("a backup that was cut off: %v", err)
		}
		for what, err := range map[string]error{"get": to.get(0, "key/1", false), "stale get": to.get(0, "key/1", true), "put": to.put(0, "x")} {
			if !errors.Is(err, worker.ErrRestoring) {
				t.Errorf("%s during a restore: %v", what, err)
			}
		}
		if r, err := n.Health(t.Context()); err != nil || r.Summary != "A backup is being restored." {
			t.Errorf("health during a restore: %+v, %v", r, err)
		}
		if _, err := n.restores.Restore(t.Context(), bytes.NewReader(from.backup("")), backups.RestoreOptions{}); !errors.Is(err, backups.ErrNotEmpty) {
			t.Errorf("another backup: %v", err)
		}
		done, err := n.restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{})
		to.must("restore", err)
		if int(done.Keys) != len(writes) || to.count() != len(writes) {
			t.Fatalf("restored %d keys, found %d, want %d", done.Keys, to.count(), len(writes))
		}
		for _, w := range writes[:10] {
			want, err := from.nodes[0].Get(t.Context(), w.Key, false)
			from.must("get", err)
			got, err := n.Get(t.Context(), w.Key, false)
			to.must("get", err)
			if !bytes.Equal(got.Value, want.Value) || got.Version != want.Version || got.ContentType != want.ContentType || (got.TTL > 0) != (want.TTL > 0) {
				t.Errorf("%s: version %d, TTL %v; want version %d, TTL %v", w.Key, got.Version, got.TTL, want.Version, want.TTL)
			}
		}
		if token, err := n.tokens.Find(t.Context(), [32]byte{7}, time.Now()); err != nil || len(token.Append) != 1 {
			t.Errorf("access token: %+v, %v", token, err)
		}
		if res, _, err := n.Write(t.Context(), keys.Write{Key: []byte("new")}); err != nil || res.Version <= 1<<40 {
			t.Errorf("a new key has version %d, %v; want more than %d", res.Version, err, 1<<40)
		}
		if _, err := n.restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{}); !errors.Is(err, backups.ErrNotEmpty) {
			t.Errorf("restored again: %v", err)
		}
	})
}

func TestGiveUpRestore(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		for i := range 300 {
			c.must("put", c.put(0, fmt.Sprintf("a/%d", i)))
		}
		file := c.backup("a/1")
		for i := range 300 {
			c.must("delete", c.delete(0, fmt.Sprintf("a/%d", i)))
		}
		for range 2 { // the second time with the same ID in the partitions
			_, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{})
			c.must("restore", err)
			if n := c.count(); n != 111 {
				t.Fatalf("%d keys, want 111", n)
			}
			page, err := c.nodes[0].List(t.Context(), listing.List{Limit: 1000, MaxBytes: 1 << 20, KeysOnly: true})
			c.must("list", err)
			for _, it := range page.Items {
				c.must("delete", c.delete(0, string(it.Key)))
			}
		}
		if _, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(file[:len(file)-1]), backups.RestoreOptions{}); !errors.Is(err, backups.ErrBadBackup) {
			t.Fatalf("a backup that was cut off: %v", err)
		}
		c.must("give up", c.nodes[0].restores.GiveUp(t.Context(), ""))
		if n := c.count(); n != 0 {
			t.Errorf("%d keys are left", n)
		}
		c.must("put", c.put(0, "x"))
	})
}

// A cluster in which a partition has no leader says which one.
func TestBackupNamesPartitionWithoutLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for _, n := range c.nodes[1:] {
			c.must("close", n.Close())
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		err := c.nodes[0].backups.Write(ctx, nil, func() io.Writer { t.Error("the backup began"); return io.Discard })
		if !errors.Is(err, router.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}

// The operator has deleted all keys, and restores the cluster's own backup.
func TestRestoreRevivesNoTokenThatItsClusterHasRevoked(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		tokens := c.nodes[0].tokens
		keptHash, leakedHash := [32]byte{1}, [32]byte{2}
		_, err := tokens.Create(t.Context(), keptHash, meta.Token{Name: "kept", Read: []string{"a/"}}, 0)
		c.must("create a token", err)
		leaked, err := tokens.Create(t.Context(), leakedHash, meta.Token{Name: "leaked", Read: []string{"a/"}}, 0)
		c.must("create a token", err)
		file := c.backup("")
		c.must("revoke", tokens.Revoke(t.Context(), leaked.ID))

		_, err = c.restore(file)
		c.must("restore", err)
		if _, err := tokens.Find(t.Context(), leakedHash, time.Now()); err == nil {
			t.Error("the revoked token is valid again")
		}
		_, err = tokens.Find(t.Context(), keptHash, time.Now())
		c.must("find the other token", err)
	})
}
