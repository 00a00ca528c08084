//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var shrinkWrites = flag.Int("shrink-writes", 64, "the tests of archives beside heavy writes divide the writes and the change log by this; 1: full size")

const changeLogBytes = 128 << 20

// heavyWrites is a cluster with an archiver, and the checksums of the values that it must have.
type heavyWrites struct {
	*world
	values *rand.Rand
	target archive.Target
	want   map[string]uint32
	losses atomic.Int64 // requests for changes that a node had lost
}

func playHeavyWrites(t *testing.T, s shape, founding feature.Level, play func(h *heavyWrites)) {
	tier.Long(t)
	s.changeLogBytes = changeLogBytes / int64(*shrinkWrites)
	runScript(t, quick(s), func(w *world) {
		w.logInFiles, w.foundingLevel = true, founding
		if w.form(); w.makeWhole() {
			dir, err := target.Parse(filepath.Join(w.scratch, "archive"), nil)
			w.must(err)
			play(&heavyWrites{world: w, values: seed.Rand(w.t), target: dir, want: make(map[string]uint32)})
		}
	})
}

// lossCounter is the archiver's client. A partition that is copied whole counts as a loss too: a larger one would be a gap.
type lossCounter struct {
	*client.Client
	losses *atomic.Int64
}

func (c lossCounter) Changes(ctx context.Context, since []byte) (io.ReadCloser, error) {
	body, err := c.Client.Changes(ctx, since)
	if err != nil {
		if errors.Is(err, api.ErrCursorTooOld) {
			c.losses.Add(1)
		}
		return nil, err
	}
	var head bytes.Buffer
	if file, err := backupfile.NewArchiveReader(io.TeeReader(body, &head)); err == nil {
		c.losses.Add(int64(min(len(file.Header.Whole), 1)))
		file.Close()
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&head, body), body}, nil
}

func (h *heavyWrites) startArchiver() (stop func()) {
	c := lossCounter{h.newClient(h.desk, client.Config{Nodes: []string{h.nodes[0].http()}}), &h.losses}
	cfg := archive.Config{Settings: archive.DefaultSettings(), Cluster: c, Target: h.target, Logger: h.Logger("archiver", nil), Now: time.Now}
	return routine.Start(h.t.Context(), func(ctx context.Context) {
		if err := archive.Run(ctx, cfg); err != nil {
			h.fail("the archiver has ended: %v", err)
		}
	})
}

// put writes random values.
func (h *heavyWrites) put(keys, valueBytes int, name func(i int) string) {
	all := make([]client.KeyValue, keys)
	for i := range all {
		all[i] = client.KeyValue{Key: name(i), Value: rot.Noise(h.values, valueBytes)}
		h.want[all[i].Key] = crc32.ChecksumIEEE(all[i].Value)
	}
	_, err := h.nodes[0].admin.PutMany(h.within(time.Minute), all)
	h.must(err)
}

// checkArchive wants one span without a loss, whose last moment has all values.
func (h *heavyWrites) checkArchive() {
	opened, err := archive.Open(h.within(time.Minute), h.target, nil)
	h.must(err)
	if spans := opened.Spans(); len(spans) != 1 || h.losses.Load() > 0 {
		h.fail("nodes had lost the changes %d times, and the archive has the spans %v", h.losses.Load(), spans)
		return
	}
	latest, err := opened.Moment(archive.When{})
	h.must(err)
	var file bytes.Buffer
	_, err = latest.Write(h.within(time.Minute), &file, "", nil)
	h.must(err)
	values, err := workload.ValuesOf(file.Bytes())
	h.must(err)
	for key, sum := range h.want {
		if value, ok := values[key]; !ok || crc32.ChecksumIEEE(value) != sum {
			h.fail("the archive lacks the last value of %s", key)
			return
		}
	}
}

// The archiver is away for 45 s, in which the change log is overwritten three times. The cluster's level rises before that.
func TestArchiveHasNoGapBesideHeavyWrites(t *testing.T) {
	playHeavyWrites(t, shape{nodes: 3, replicas: 3, partitions: 8}, feature.Oldest, func(h *heavyWrites) {
		const valueBytes, rounds = 4 << 10, 4 // in a second
		each, keys := 10_000_000 / *shrinkWrites / valueBytes / rounds + 1, 50_000 / *shrinkWrites
		stop, next, began := h.startArchiver(), 0, time.Now()
		name := func(i int) string {
			if next++; i == 0 { // never written again, so no later file can make up for it
				return fmt.Sprint("once/", next)
			}
			return fmt.Sprint("often/", next%keys)
		}
		for round := range 120 * rounds {
			switch round {
			case 20 * rounds:
				h.must(h.nodes[0].admin.FinishUpgrade(h.within(time.Minute)))
			case 40 * rounds:
				stop()
			case 85 * rounds:
				stop = h.startArchiver()
			}
			h.put(each, valueBytes, name)
			h.pass(time.Until(began.Add(time.Duration(round+1) * time.Second / rounds)))
		}
		h.t.Logf("%d MB in %v", next*valueBytes/1e6, time.Since(began))
		h.pass(15 * time.Second)
		stop()
		h.checkArchive()
	})
}

// One key is overwritten with more than the change log holds, while the archiver is away. Then the node loses power.
func TestOneHotKeyCostsNoFullBackup(t *testing.T) {
	playHeavyWrites(t, shape{nodes: 1, replicas: 1, partitions: 1}, 0, func(h *heavyWrites) {
		const valueBytes = 32 << 10
		n := h.nodes[0]
		h.put(2400 / *shrinkWrites, valueBytes, func(i int) string { return fmt.Sprint("cold/", i) })
		stop := h.startArchiver()
		h.pass(20 * time.Second)
		stop()
		h.put(1, 1, func(int) string { return "first" })
		for range 4400 / *shrinkWrites {
			h.put(1, valueBytes, func(int) string { return "hot" })
		}
		h.pass(85 * time.Second) // at full size, the idle log shrinks
		h.kill(n, true)
		h.start(n)
		stop = h.startArchiver()
		h.pass(30 * time.Second)
		stop()
		if h.checkArchive(); h.failed() {
			return
		}

		names := filepath.Join(datadir.Changes(n.disk.dir), "names")
		before := h.bytesIn(names)
		n.disk.free.Store(minFreeBytes - 1)
		h.pass(20 * time.Second)
		if after := h.bytesIn(names); before == 0 || after > 0 {
			h.fail("the names had %d bytes, and have %d on a nearly full disk", before, after)
		}
	})
}
