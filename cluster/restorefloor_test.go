package cluster

import (
	"bytes"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage/command"
)

// A restored cluster is lost before its next backup, and the same file is restored again.
func TestSecondRestoreRepeatsNoVersionOrToken(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		file := newTestCluster(t, 1).backup("")
		var last command.Version
		for range 2 {
			c := newTestCluster(t, 1, func(c *Config) { c.Partitions = 1 })
			n := c.nodes[0]
			c.interruptRestore(file)
			_, err := n.restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{})
			c.must("restore", err)
			res, _, err := n.Write(t.Context(), keys.Write{Key: []byte("k")})
			c.must("put", err)
			l, err := n.AcquireLock(t.Context(), keys.LockRequest{Name: []byte("l"), Owner: "o", TTL: time.Minute})
			c.must("lock", err)
			if res.Version <= last || l.Token <= last {
				t.Fatalf("version %d and fencing token %d after %d", res.Version, l.Token, last)
			}
			last = max(res.Version, l.Token)
			time.Sleep(time.Millisecond) // the floor follows the clock, and in virtual time a whole restore can take no time
		}
	})
}

// Each cluster is restored from the first backup, or from that of the cluster before it.
func TestFencingTokensRiseWhicheverBackupIsRestored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		onePartition := func(c *Config) { c.Partitions = 1 }
		oldest := newTestCluster(t, 1, onePartition).backup("")
		var newest []byte
		var last command.Version
		for i, file := range []*[]byte{&oldest, &newest, &oldest, &newest, &newest, &newest, &newest, &newest, &oldest} {
			c := newTestCluster(t, 1, onePartition)
			_, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(*file), backups.RestoreOptions{})
			c.must("restore", err)
			l, err := c.nodes[0].AcquireLock(t.Context(), keys.LockRequest{Name: []byte("l"), Owner: "o", TTL: time.Minute})
			c.must("lock", err)
			if l.Token <= last || l.Token >= 1<<53 {
				t.Fatalf("restore %d: fencing token %d after %d", i, l.Token, last)
			}
			last, newest = l.Token, c.backup("")
			time.Sleep(time.Millisecond) // in virtual time a whole restore can take no time
		}
	})
}
