package cluster

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// A restored cluster is lost before its next backup, and the same file is restored again.
func TestSecondRestoreRepeatsNoVersionOrToken(t *testing.T) {
	file := newTestCluster(t, 1).backup("")
	var last command.Version
	for range 2 {
		c := newTestCluster(t, 1, func(c *Config) { c.Partitions = 1 })
		n := c.nodes[0]
		c.interruptRestore(file)
		_, err := n.Restore(t.Context(), bytes.NewReader(file))
		c.must("restore", err)
		res, _, err := n.Write(t.Context(), Write{Key: []byte("k")})
		c.must("put", err)
		l, err := n.AcquireLock(t.Context(), LockRequest{Name: []byte("l"), Owner: "o", TTL: time.Minute})
		c.must("lock", err)
		if res.Version <= last || l.Token <= last {
			t.Fatalf("version %d and fencing token %d after %d", res.Version, l.Token, last)
		}
		last = max(res.Version, l.Token)
	}
}

func TestRestoreFloor(t *testing.T) {
	const day = 86_400_000_000 // in microseconds
	made := time.Date(2026, 3, 1, 2, 15, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		highest      uint64
		created, now time.Time
		want         command.Version
		err          error
	}{
		"a second later":              {7, made, made.Add(time.Second), 7 + 1<<40 + day + 1_000_000, nil},
		"the clock is an hour behind": {7, made, made.Add(-time.Hour), 7 + 1<<40 + day*23/24, nil},
		"the clock is years behind":   {7, made, time.Unix(0, 0), 7 + 1<<40, nil},
		"a backup without a time":     {7, time.Time{}, made, command.Version(7 + 1<<40 + day + made.UnixMicro()), nil},
		"the clock is far ahead":      {7, made, made.AddDate(400, 0, 0), 0, ErrUnavailable},
		"no versions are left":        {1<<53 - 1<<40, made, made, 0, ErrBadBackup},
		"the sum would overflow":      {1<<64 - 1, made, made, 0, ErrBadBackup},
	} {
		if got, err := restoreFloor(c.highest, c.created, c.now); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %d, %v; want %d, %v", name, got, err, c.want, c.err)
		}
	}
}
