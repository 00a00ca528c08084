package backups

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// losing is a view whose scans miss one record.
type losing struct {
	engine.View
	lost string
}

// Scan implements engine.Reader.
func (v losing) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return v.View.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if string(key) == v.lost {
			return true, nil
		}
		return fn(key, value)
	})
}

// viewOfKeys shows partition 0 with five keys, which fill three blocks, and one that has expired.
func viewOfKeys(t *testing.T) engine.View {
	t.Helper()
	e := memdb.New()
	empty := e.View()
	defer empty.Close()
	part, err := storage.OpenPartition(empty, 0)
	if err != nil {
		t.Fatal(err)
	}
	var commands []command.Command
	for i := range 5 {
		commands = append(commands, command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "k%d", i), Value: make([]byte, backupfile.BlockBytes/2)})
	}
	commands = append(commands,
		command.Command{Kind: command.KindPut, Key: []byte("expired"), Value: []byte("stored, but not counted"), TTL: 1},
		command.Command{Kind: command.KindExpire, Clock: 10, Limit: 10})
	for i := range commands {
		b := e.Batch()
		_, err := part.Apply(b, uint64(i+1), 1, command.Append(nil, &commands[i]))
		if err = errors.Join(err, part.Flush(b), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	v := e.View()
	t.Cleanup(v.Close)
	if m, err := layout.ReadMeta(v, 0); err != nil || m.Keys != 6 {
		t.Fatalf("%d keys are stored, %v", m.Keys, err)
	}
	if _, err := storage.Get(v, 0, []byte("expired")); !errors.Is(err, engine.ErrNotFound) {
		t.Fatalf("the expired key: %v", err)
	}
	return v
}

func TestBackupFailsIfAKeyIsMissing(t *testing.T) {
	view := viewOfKeys(t)
	zstd, err := backupfile.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	views := &Views{cfg: Config{Corrupt: func(ring.PartitionID, error) {}}}
	for lost, want := range map[string]error{"none": nil, "k0": engine.ErrCorrupt, "k4": engine.ErrCorrupt} {
		v := &backupView{
			view:  losing{view, string(layout.AppendItemKey(nil, 0, []byte(lost)))},
			parts: make([]viewPart, 1), zstd: zstd,
		}
		if _, err := views.plan(v, &readPlan{}); err != nil {
			t.Fatal(err)
		}
		var err error
		var from backupPosition
		for more := true; more; {
			var answer []byte
			_, _ = views.readBlock(t.Context(), v, from, 0)             // its answer is lost
			_, _ = views.readBlock(t.Context(), v, backupPosition{}, 0) // a late copy of the first request
			answer, err = views.readBlock(t.Context(), v, from, 0)
			block, _ := decodeBackupBlock(answer)
			if more = err == nil && block.next != nil; more {
				from, err = router.DecodeJSON[backupPosition](block.next)
			}
		}
		if !errors.Is(err, want) {
			t.Errorf("without %s: %v, want %v", lost, err, want)
		}
	}
}
