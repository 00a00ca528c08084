package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// StartTxns gives a node the coordinator that its imports need. coordinator_test.go sets it: this package cannot import wholenode.
var StartTxns func(*testing.T, *Node)

// TestImportBeside restores the keys of one prefix under another one, beside keys that clients use.
func TestImportBeside(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		StartTxns(t, n)
		write := func(w keys.Write) {
			t.Helper()
			_, _, err := n.Write(t.Context(), w)
			c.must("write", err)
		}
		for i := range 200 {
			write(keys.Write{Key: fmt.Appendf(nil, "old/%d", i), Value: []byte("old"), ContentType: "text/plain", TTL: time.Hour})
		}
		write(keys.Write{Key: []byte("other"), Value: []byte("old")})
		time.Sleep(time.Second) // the put and the import each round a TTL up
		file := c.backup("")
		write(keys.Write{Key: []byte("new/7"), Value: []byte("mine")})
		before, err := n.Get(t.Context(), []byte("new/7"), false)
		c.must("get", err)

		flipped, zeroed := bytes.Clone(file), bytes.Clone(file)
		rot.Bit.Apply(flipped, len(file)-100)
		rot.Sector.Apply(zeroed, len(file)-100)
		for what, bad := range map[string][]byte{"a bit": flipped, "a sector": zeroed, "cut off": file[:len(file)-1], "empty": nil} {
			opts := backups.ImportOptions{Prefix: []byte("old/"), Into: []byte("new/")}
			if _, err := n.restores.Import(t.Context(), bytes.NewReader(bad), opts); !errors.Is(err, backups.ErrBadBackup) {
				t.Errorf("%s: %v", what, err)
			}
		}
		opts := backups.ImportOptions{Prefix: []byte("old/"), Into: bytes.Repeat([]byte("x"), 1024)}
		if _, err := n.restores.Import(t.Context(), bytes.NewReader(file), opts); !errors.Is(err, backups.ErrBadBackup) {
			t.Errorf("keys that would be too long: %v", err)
		}
		if got := c.count(); got != 202 {
			t.Fatalf("%d keys after refused imports, want 202", got)
		}

		for _, want := range []liverestore.Counts{{Keys: 199, Skipped: 1}, {Skipped: 200}} {
			done, err := n.restores.Import(t.Context(), bytes.NewReader(file), backups.ImportOptions{Prefix: []byte("old/"), Into: []byte("new/")})
			c.must("import", err)
			if done.Keys != want.Keys || done.Live.Skipped != want.Skipped {
				t.Errorf("got %+v, want %+v", done, want)
			}
		}
		if got := c.count(); got != 401 {
			t.Errorf("%d keys, want 401", got)
		}
		after, err := n.Get(t.Context(), []byte("new/7"), false)
		c.must("get", err)
		if string(after.Value) != "mine" || after.Version != before.Version {
			t.Errorf("an existing key was changed to %q, version %d", after.Value, after.Version)
		}
		it, err := n.Get(t.Context(), []byte("new/8"), false)
		c.must("get", err)
		if string(it.Value) != "old" || it.ContentType != "text/plain" || it.TTL <= 0 || it.TTL > time.Hour {
			t.Errorf("restored %q of type %q with a TTL of %v", it.Value, it.ContentType, it.TTL)
		}
		if left, err := filepath.Glob(filepath.Join(n.cfg.DataDir, "import-*")); err != nil || len(left) > 0 {
			t.Errorf("files are left: %v, %v", left, err)
		}
		if _, err := os.Stat(n.cfg.DataDir); err != nil {
			t.Error(err)
		}
	})
}
