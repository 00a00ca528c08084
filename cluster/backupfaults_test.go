package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// pausingWriter calls pause before it takes the first records.
type pausingWriter struct {
	bytes.Buffer
	pause func(written []byte)
}

// Write implements io.Writer.
func (w *pausingWriter) Write(b []byte) (int, error) {
	if pause := w.pause; pause != nil && w.Len() > 4096 {
		w.pause = nil
		pause(w.Bytes())
	}
	return w.Buffer.Write(b)
}

// fillWithValues writes more than one block of a backup to every partition.
func (c *testCluster) fillWithValues() {
	c.t.Helper()
	random := rand.NewChaCha8([32]byte{1}) // does not compress
	for i := range 64 {
		value := make([]byte, 64<<10)
		_, _ = random.Read(value)
		_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: fmt.Appendf(nil, "k%d", i), Value: value})
		c.must("put", err)
	}
}

// interrupted expects a backup that fails after a fault, and whose bytes are no valid backup.
func (c *testCluster) interrupted(fault func(written []byte)) error {
	c.t.Helper()
	w := &pausingWriter{pause: fault}
	err := c.nodes[0].backups.Write(c.t.Context(), nil, func() io.Writer { return w })
	if w.pause != nil {
		c.t.Fatal("the backup ended before the fault")
	}
	if _, _, invalid := backupfile.Verify(&w.Buffer, func(*backupfile.Header, int) {}); !errors.Is(invalid, backupfile.ErrFailed) || !strings.Contains(invalid.Error(), err.Error()) {
		c.t.Errorf("the interrupted backup says %v, want %v", invalid, err)
	}
	return err
}

func TestBackupEndsWhenDiskIsFull(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.fillWithValues()
		err := c.interrupted(func(written []byte) {
			file, err := backupfile.NewReader(bytes.NewReader(written))
			c.must("read the header", err)
			defer file.Close()
			c.fill(tight, 0)
			c.wait("the node closes the view", func() bool {
				_, err := c.nodes[0].backupViews.Ask(t.Context(), c.nodes[0].ID(), backups.Request{ID: file.Header.ID, Step: "doubt"})
				return err != nil
			})
		})
		if !errors.Is(err, diskspace.ErrFull) || !strings.Contains(err.Error(), "n1") {
			t.Errorf("the backup ended with %v", err)
		}
		c.fill(plenty, 0)
		c.backup("")
	})
}

func TestBackupEndsWhenNodeStops(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.fillWithValues()
		err := c.interrupted(func([]byte) { c.must("close", c.nodes[2].Close()) })
		if err == nil || !strings.Contains(err.Error(), "from node") {
			t.Errorf("the backup ended with %v", err)
		}
	})
}

// A restore that finds no space can be given up while there is none.
func TestRestoreIntoFullDisk(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		from := newTestCluster(t, 1)
		from.fillWithValues()
		file := from.backup("")
		c := newTestCluster(t, 1)
		c.fill(tight, 0)
		if _, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{}); !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("restore: %v", err)
		}
		opts := backups.ImportOptions{Prefix: []byte("k"), Into: []byte("l")}
		if _, err := c.nodes[0].restores.Import(t.Context(), bytes.NewReader(file), opts); !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("import: %v", err)
		}
		c.must("give up", c.nodes[0].restores.GiveUp(t.Context(), ""))
		c.fill(plenty, 0)
		_, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{})
		c.must("restore", err)
		if got := c.count(); got != 64 {
			t.Errorf("%d keys, want 64", got)
		}
	})
}
