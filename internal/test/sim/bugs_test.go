package sim_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// TestChecksFindBugs injects bugs in storage and replication. The checks must find each within a few seeds.
func TestChecksFindBugs(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct {
		name  string
		bugs  sim.Bugs
		seeds uint64 // within which the bug must be found
	}{
		{"sync does nothing", sim.Bugs{FS: func(fs raftlog.FS) raftlog.FS { return lazyFS{fs, true} }}, 30},
		{"sync is delayed", sim.Bugs{FS: func(fs raftlog.FS) raftlog.FS { return lazyFS{fs, false} }}, 60},
		{"the end of the log is lost", sim.Bugs{Restart: rewriteLog(loseEnd)}, 60},
		{"the engine is never synced", sim.Bugs{Engine: neverSyncs}, 30},
		{"the log is compacted beyond what the engine has synced", sim.Bugs{Engine: syncsInstalls}, 30},
		{"the engine below the memtables is never synced", sim.Bugs{Disk: neverSyncs}, 30},
		{"the log is compacted before memtables are flushed", sim.Bugs{Engine: syncsTooEarly}, 30},
		{"memtables are dropped before they are flushed", sim.Bugs{Disk: commitsTooLate}, 10},
		{"reads without ReadIndex", sim.Bugs{SkipReadIndex: true}, 100},
		{"reads at followers without a question", sim.Bugs{AssumeFollowing: true}, 30},
		{"reads at followers that are behind", sim.Bugs{ReadBehind: true}, 30},
		{"conditions are lost", sim.Bugs{Command: loseCondition}, 10},
		{"writes are lost", sim.Bugs{Command: loseWrite}, 10},
		{"unknown writes are repeated", sim.Bugs{RetryUnknownWrites: true}, 60},
		{"snapshots are damaged", sim.Bugs{Snapshot: damageKey}, 20},
		{"TTLs are too short", sim.Bugs{Command: cutTTL}, 20},
		{"expired keys are returned until they are purged", sim.Bugs{ReadExpired: true}, 60},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := uint64(1); seed <= c.seeds; seed++ {
				rep := sim.Run(sim.Config{Seed: seed, TTLs: true, Bugs: c.bugs})
				if rep.Err != nil {
					first, _, _ := strings.Cut(rep.Err.Error(), "\n")
					t.Logf("after %d seeds: %s", seed, first)
					return
				}
			}
			t.Fatalf("not found within %d seeds", c.seeds)
		})
	}
}

// neverSyncs ignores all syncs. syncsInstalls ignores them except after a snapshot installation, so only log compaction is
// affected.
func neverSyncs(e engine.Engine) engine.Engine    { return &unsyncedEngine{Engine: e, always: true} }
func syncsInstalls(e engine.Engine) engine.Engine { return &unsyncedEngine{Engine: e} }

type unsyncedEngine struct {
	engine.Engine
	always       bool
	installEnded bool // an installation or removal has ended since the last sync
}

// Sync is not as engine.Engine says.
func (f *unsyncedEngine) Sync() error {
	if f.always || !f.installEnded {
		return nil
	}
	f.installEnded = false
	return f.Engine.Sync()
}

// Batch is as engine.Engine says.
func (f *unsyncedEngine) Batch() engine.Batch { return &unsyncedBatch{f.Engine.Batch(), f} }

type unsyncedBatch struct {
	engine.Batch
	engine *unsyncedEngine
}

// Delete detects the end of an installation or removal, which deletes its marker.
func (b *unsyncedBatch) Delete(key []byte) error {
	if len(key) == 4 && key[2] == 0 && key[3] == 'p' {
		b.engine.installEnded = true
	}
	return b.Batch.Delete(key)
}

// lazyFS delays a sync until the next write, or ignores it.
type lazyFS struct {
	raftlog.FS
	never bool
}

func (fs lazyFS) Create(path string) (raftlog.File, error) {
	f, err := fs.FS.Create(path)
	return &lazyFile{File: f, never: fs.never}, err
}

func (fs lazyFS) Open(path string) (raftlog.File, error) {
	f, err := fs.FS.Open(path)
	return &lazyFile{File: f, never: fs.never}, err
}

type lazyFile struct {
	raftlog.File
	never, due bool
}

func (f *lazyFile) Sync() error {
	f.due = true
	return nil
}

func (f *lazyFile) WriteAt(b []byte, off int64) (int, error) {
	if f.due && !f.never {
		f.due = false
		if err := f.File.Sync(); err != nil {
			return 0, err
		}
	}
	return f.File.WriteAt(b, off)
}

// rewriteLog damages every group of a log without breaking a checksum.
func rewriteLog(damage func([]raftlog.Entry) []raftlog.Entry) func(*sim.Disk) error {
	return func(d *sim.Disk) error {
		old, err := raftlog.Open(d.FS, sim.LogDir, sim.LogOptions())
		if err != nil {
			return err
		}
		fs := memfs.New()
		fresh, err := raftlog.Open(fs, sim.LogDir, sim.LogOptions())
		if err != nil {
			return err
		}
		for _, g := range old.Groups() {
			if err := rewriteGroup(old, fresh, g, damage); err != nil {
				return err
			}
		}
		if err := errors.Join(old.Close(), fresh.Close()); err != nil {
			return err
		}
		d.FS = fs
		return nil
	}
}

func rewriteGroup(old, fresh *raftlog.Log, g raftlog.GroupID, damage func([]raftlog.Entry) []raftlog.Entry) error {
	first, last := old.FirstIndex(g), old.LastIndex(g)
	term, err := old.Term(g, first-1)
	if err != nil {
		return err
	}
	entries, err := old.Entries(g, first, last+1, 1<<40)
	if err != nil {
		return err
	}
	var b raftlog.Batch
	b.Reset(g, first-1, term)
	if s, ok := old.HardState(g); ok {
		b.SetHardState(g, s)
	}
	if entries = damage(entries); len(entries) > 0 {
		b.Append(g, entries)
	}
	return fresh.Write(&b, true)
}

func loseEnd(entries []raftlog.Entry) []raftlog.Entry {
	return entries[:max(0, len(entries)-2)]
}

// loseCondition removes the condition of some writes.
func loseCondition(rng *rand.Rand, data []byte) []byte {
	c, err := command.Decode(data)
	if err != nil || rng.IntN(4) > 0 || bytes.Equal(c.Key, []byte("cluster")) {
		return data
	}
	c.Cond = command.Condition{}
	return command.Append(nil, &c)
}

// cutTTL halves TTLs.
func cutTTL(_ *rand.Rand, data []byte) []byte {
	c, err := command.Decode(data)
	if err != nil || c.TTL == 0 {
		return data
	}
	c.TTL = 1 + c.TTL/2
	return command.Append(nil, &c)
}

// loseWrite changes the value of some writes.
func loseWrite(rng *rand.Rand, data []byte) []byte {
	c, err := command.Decode(data)
	if err != nil || rng.IntN(20) > 0 || bytes.Equal(c.Key, []byte("cluster")) {
		return data
	}
	c.Value = []byte("lost")
	return command.Append(nil, &c)
}

// damageKey changes a key in a snapshot.
func damageKey(_ *rand.Rand, data []byte) []byte {
	return bytes.Replace(data, []byte("key/1"), []byte("kez/1"), 1)
}
