package fakenode

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/snapshot"
	"github.com/ringkv/ringkv/storage/writeback"
)

// What LargeReplica holds.
const (
	LargePartition = 7
	LargeKeys      = 64
	LargeValue     = 64 << 10 // bytes: an installation takes several steps
)

// LargeReplica returns an engine on disk with one replica, whose keys are k0, k1 and so on.
func LargeReplica(t *testing.T) engine.Engine {
	t.Helper()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.New(tables)
	t.Cleanup(func() { _ = e.Close() })
	v := e.View()
	part, err := storage.OpenPartition(v, LargePartition)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}
	b := e.Batch()
	for i := range LargeKeys {
		put := command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "k%d", i), Value: make([]byte, LargeValue)}
		if _, err := part.Apply(b, uint64(i+1), 1, command.Append(nil, &put)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(part.Flush(b), b.Commit()); err != nil {
		t.Fatal(err)
	}
	return e
}

// Removals returns the ways in which a LargeReplica loses its keys, by name.
func Removals(t *testing.T) map[string]func(engine.Engine) {
	return map[string]func(e engine.Engine){
		"removed":           func(e engine.Engine) { drop(t, e, 1000) },
		"partly removed":    func(e engine.Engine) { drop(t, e, 2) },
		"install is marked": func(e engine.Engine) { beginInstall(t, e, 1) },
		"install begins":    func(e engine.Engine) { beginInstall(t, e, 2) },
		"install goes on":   func(e engine.Engine) { beginInstall(t, e, 4) },
	}
}

// drop removes LargePartition's replica, step by step, up to so many steps.
func drop(t *testing.T, e engine.Engine, steps int) {
	t.Helper()
	d := snapshot.NewDropper(e, LargePartition)
	for done := false; !done && steps > 0; steps-- {
		var err error
		if done, err = d.Step(); err != nil {
			t.Error(err)
			return
		}
	}
}

// beginInstall begins to install a snapshot in LargePartition, with what it holds.
func beginInstall(t *testing.T, e engine.Engine, steps int) {
	t.Helper()
	v := e.View()
	var b bytes.Buffer
	err := snapshot.Write(v, LargePartition, &b)
	v.Close()
	if err != nil {
		t.Error(err)
		return
	}
	in, err := snapshot.NewInstaller(e, LargePartition, &b, "snapshot")
	for range steps {
		if err == nil {
			_, err = in.Step()
		}
	}
	if err != nil {
		t.Error(err)
	}
}
