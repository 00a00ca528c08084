package sim

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	calmTime    = 800 * time.Millisecond // of each of the loads of checkProgress
	calmTimeout = 8 * time.Second        // of a snapshot

	calmTxnTimeout = 30 * time.Second
	// maxCalmTxn is how long a transaction may take in a calm cluster. Only a deadline ends a deadlock of prepares, which takes longer.
	maxCalmTxn = 4 * time.Second
	// maxStuckTime is added for each last agent that is refused meanwhile. The protocol allows it a deadlock of that length, and the
	// simulator provokes these by choosing last agents at random.
	maxStuckTime = 2 * time.Second
)

// checkProgress checks that ranges make progress in a calm cluster: one that has settled, and whose disks are fast. Under faults a
// request that waits in a circle looks like one that has lost a message.
func (l *rangeWorkload) checkProgress() {
	w := l.w
	l.awaitClients()
	l.calm, w.clientDisconnectRate, w.cfg.MaxFsyncTime = true, 0, min(w.cfg.MaxFsyncTime, 2*time.Millisecond)
	for _, start := range []func(stopped func() bool){w.startRangeClients, l.startBusyWriters, l.startSlowCuts} {
		end := w.now + calmTime
		l.newDataset()
		start(func() bool { return w.now > end })
		l.awaitClients()
	}
}

func (l *rangeWorkload) awaitClients() {
	w := l.w
	for end := w.now + w.cfg.SettleTime; l.running > 0 && w.violation == nil; {
		if w.runUntil(w.now + settleStep); w.now > end {
			w.violate("%d clients of ranges never get an answer", l.running)
		}
	}
}

func (l *rangeWorkload) checkCalmTxn(t *clientTxn, took time.Duration, refusedLastAgents int) {
	w := l.w
	w.stats.LongestCalmTxn = max(w.stats.LongestCalmTxn, took)
	valid := (&command.Prepare{Then: t.req.Then}).CheckRanges() == nil
	switch {
	case took > maxCalmTxn+time.Duration(refusedLastAgents)*maxStuckTime:
		w.violate("a transaction has waited for %v without any fault, as in a deadlock", took)
	case t.answer == nil && valid:
		w.violate("a transaction has failed without any fault")
	}
}

// startBusyWriters starts writers that leave a range no quiet moment, and a reader. One cut must be enough for it.
func (l *rangeWorkload) startBusyWriters(stopped func() bool) {
	w := l.w
	d := l.current()
	for w.cfg.Partitions > 1 && d.partitionOf(d.tags[0]) == d.partitionOf(d.tags[1]) {
		d = l.newDataset()
	}
	conflict := w.chance(0.5)
	for i := range keysOfTag {
		c, name := w.newRangeClient(i), strconv.Itoa(i)
		if conflict { // the writers wait for each other
			name = "0"
		}
		l.repeat(stopped, 10*time.Millisecond, func(then func()) {
			c.transact(d, sortedmap.Do(d.put(d.tags[0]+name), d.put(d.tags[1]+name)), then)
		})
	}
	reader := w.newRangeClient(keysOfTag)
	l.repeat(stopped, 30*time.Millisecond, func(then func()) {
		reader.readSnapshot(d, w.randomNode(), sortedmap.List(sortedmap.Prefix(d.prefix), 0), func(s *snapshotRead) {
			if s == nil || s.cuts > 1 {
				w.violate("a snapshot has found no moment in one cut, without any fault")
			}
			then()
		})
	})
}

// startSlowCuts starts a writer, and a reader whose steps reach the nodes so far apart that several writes fit between them.
func (l *rangeWorkload) startSlowCuts(stopped func() bool) {
	w, d := l.w, l.current()
	d.slowCuts = true
	writer, reader := w.newRangeClient(0), w.newRangeClient(1)
	l.repeat(stopped, 10*time.Millisecond, func(then func()) { writer.writeKey(d, then) })
	l.repeat(stopped, 30*time.Millisecond, func(then func()) {
		reader.readSnapshot(d, w.randomNode(), sortedmap.List(sortedmap.Prefix(d.prefix), 0), func(*snapshotRead) { then() })
	})
}

// read returns the keys of a dataset that exist.
func (d *dataset) read(partition func(ring.PartitionID) engine.Reader) (items []sortedmap.Item) {
	for _, key := range d.keys() {
		p := d.partitionOf(key)
		switch item, err := storage.Get(partition(p), p, []byte(key)); {
		case err == nil:
			items = append(items, sortedmap.Item{Key: key, Value: string(item.Value)})
		case !isNotFound(err):
			d.l.w.violate("read key %s: %w", key, err)
		}
	}
	return items
}

// readStored ends each history with what is stored. The cluster must be at rest. No key with a TTL may be left, and no lock in a filter.
func (l *rangeWorkload) readStored() error {
	views := l.w.views()
	defer closeAll(views)
	for _, d := range l.datasets {
		items := d.read(func(p ring.PartitionID) engine.Reader { return views[p] })
		for _, it := range items {
			if strings.HasSuffix(it.Value, expiringSuffix) {
				return fmt.Errorf("key %s never expires", it.Key)
			}
		}
		d.history.Begin(operators, sortedmap.Do(sortedmap.List(sortedmap.Prefix(d.prefix), 0))).End(found(items...))
	}
	for _, p := range l.w.allGroups() {
		if n, _ := l.w.leaderOf(p); !n.lockFilters[p].Empty() {
			return fmt.Errorf("partition %d: the lock filter is not empty at rest", p)
		}
	}
	return nil
}

// maxRangeSteps limits the search for the order of one dataset. Most need a few hundred steps.
const maxRangeSteps = 200_000

// checkDatasets checks that the history of every dataset is strictly serializable. It counts those for which it gives up.
func (v *txnChecker) checkDatasets() error {
	l, stats := &v.w.ranges, &v.w.stats
	for _, t := range l.unknown { // their records say more than their clients know
		if v.committed[t.clientTxn] {
			t.call.End(sortedmap.Response{Status: sortedmap.Then})
		} else if !t.req.HasElse {
			t.call.Abort()
		}
	}
	for _, d := range l.datasets {
		switch err := sortedmap.Check(d.history.History(), maxRangeSteps); {
		case err == nil:
			stats.DatasetsChecked++
		case errors.Is(err, sortedmap.ErrUndecided):
			stats.DatasetsUndecided++
		default:
			return fmt.Errorf("%s: %w", d.prefix, err)
		}
	}
	return nil
}

// datasetBackup is a backup in the history of a dataset. The zero value is that of a run without ranges.
type datasetBackup struct {
	d    *dataset
	call *sortedmap.Call
}

func (l *rangeWorkload) beginBackup() datasetBackup {
	if !l.w.cfg.Ranges {
		return datasetBackup{}
	}
	d := l.current()
	return datasetBackup{d, d.history.Begin(backupClient, sortedmap.Request{})}
}

// finish records what the backup has of the dataset. It may lack keys with a TTL: a transaction that it settles ends their deferral,
// while in the cluster a later one may still lock them.
func (b datasetBackup) finish(partitions map[ring.PartitionID]engine.Reader) {
	if b.d == nil {
		return
	}
	items := b.d.read(func(p ring.PartitionID) engine.Reader { return partitions[p] })
	in, out := sortedmap.Request{}, sortedmap.Response{Status: sortedmap.Then}
	for _, key := range b.d.keys() {
		var result sortedmap.Result
		if len(items) > 0 && items[0].Key == key {
			result.Items, items = items[:1], items[1:]
		}
		if result.Items != nil || !b.d.expiring[key] {
			in.Then, out.Results = append(in.Then, sortedmap.Get(key)), append(out.Results, result)
		}
	}
	b.call.SetRequest(in)
	b.call.End(out)
}
