//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// stopsWith has the files without which a node does not start, and the message that docs/troubleshooting-nodes.md lists for each.
var stopsWith = map[string]string{
	"node.json":     "is damaged",
	"data/MANIFEST": "corrupt data",
	"data/STATE":    "corrupt data",
	"log/*.seg":     "is corrupt at offset", // a damaged witness is ignored
}

func TestOneFlippedBitInEachFile(t *testing.T)   { damageEachFile(t, rot.Bit) }
func TestOneZeroedSectorInEachFile(t *testing.T) { damageEachFile(t, rot.Sector) }

// damageEachFile damages each file of one of three nodes in turn. Each turn begins with the same three disks. A node that refuses to
// start gets an empty disk, as the manual says. Either way it must end with all keys.
func damageEachFile(t *testing.T, kind rot.Kind) {
	tier.Long(t)
	runScript(t, quick(shape{nodes: 3, replicas: 3, partitions: 2}), func(w *world) {
		if w.form(); !w.makeWhole() {
			return
		}
		want := w.writeTablesOfAllSizes()
		w.stopNodes(w.nodes...)
		saved, victim := []*testDisk{w.nodes[0].disk, w.nodes[1].disk, w.nodes[2].disk}, w.nodes[2]
		tables := 0
		for _, name := range w.filesOn(saved[2]) {
			for i, n := range w.nodes {
				n.disk = w.remains(saved[i])
			}
			w.damageFile(kind, victim.disk, name)
			if message := messageFor(name); message != "" {
				w.wantRefusal(victim, message)
				w.giveEmptyDisk(victim)
			}
			if !w.failed() && w.makeWhole() {
				w.wantAllKeysAt(victim, want)
			}
			if w.failed() {
				return
			}
			w.stopNodes(w.filter((*node).running)...)
			tables += strings.Count(name, ".sst")
		}
		if tables < 3 {
			w.fail("the node had only %d tables", tables)
		}
	})
}

func messageFor(name string) string {
	for pattern, message := range stopsWith {
		if matches, _ := filepath.Match(pattern, name); matches {
			return message
		}
	}
	return ""
}

// writeTablesOfAllSizes leaves a table of many blocks, and newer ones that only overwrite or delete one key. It returns the values of
// all keys, nil for a deleted one.
func (w *world) writeTablesOfAllSizes() map[string][]byte {
	c, want := w.nodes[0].admin, make(map[string][]byte)
	put := func(key string, value []byte) {
		_, err := c.Put(w.within(patience), key, value)
		w.must(err)
		want[key] = value
	}
	for i := range 20 {
		put(fmt.Sprint("k", i), bytes.Repeat([]byte{byte(i)}, 2000))
	}
	w.pass(1500 * time.Millisecond)
	put("k1", []byte("newer"))
	w.pass(1500 * time.Millisecond)
	w.must(c.Delete(w.within(patience), "k2"))
	want["k2"] = nil
	w.pass(100 * time.Millisecond)
	return want
}

// filesOn lists the files that are not empty, with their paths in the data directory.
func (w *world) filesOn(d *testDisk) (names []string) {
	w.must(fs.WalkDir(os.DirFS(d.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Size() > 0 {
			names = append(names, name)
		}
		return err
	}))
	segments, err := d.log.List("log")
	w.must(err)
	for _, name := range segments {
		if len(d.log.Content(inLog(name))) > 0 {
			names = append(names, inLog(name))
		}
	}
	return names
}

// damageFile damages the middle of a file. Zeros at its end do not count: they are space for later writes.
func (w *world) damageFile(kind rot.Kind, d *testDisk, name string) {
	damage := func(b []byte) []byte {
		at := len(bytes.TrimRight(b, "\x00")) / 2
		w.event("damage a %s of %s, at byte %d of %d", kind, name, at, len(b))
		kind.Apply(b, at)
		return b
	}
	if filepath.Dir(name) == "log" {
		d.log.Replace(name, damage(bytes.Clone(d.log.Content(name))))
		return
	}
	b, err := os.ReadFile(filepath.Join(d.dir, name))
	w.must(err)
	w.must(os.WriteFile(filepath.Join(d.dir, name), damage(b), 0o600))
}

// wantRefusal expects that n does not start, and says why.
func (w *world) wantRefusal(n *node, message string) {
	w.start(n)
	time.Sleep(time.Second)
	if !n.process.hasEnded() {
		w.fail("%v has started", n)
		return
	}
	if w.event("%v does not start: %v", n, n.process.err); !strings.Contains(fmt.Sprint(n.process.err), message) {
		w.fail("%v does not say %q", n, message)
	}
	n.process = nil
}

// wantAllKeysAt stops the other nodes, and expects that n has all values itself.
func (w *world) wantAllKeysAt(n *node, want map[string][]byte) {
	w.stopNodes(w.filter(func(other *node) bool { return other != n })...)
	for key, value := range want {
		it, err := n.admin.Get(w.within(patience), key, client.Stale())
		if value == nil && !errors.Is(err, client.ErrNotFound) || value != nil && (err != nil || !bytes.Equal(it.Value, value)) {
			w.fail("%v alone reads %s: %v", n, key, err)
		}
	}
}
