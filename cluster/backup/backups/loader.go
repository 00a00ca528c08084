package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// loader passes the records of a backup to their partitions.
type loader struct {
	*Restorer
	id     uint64
	loaded []bool            // partitions that have all their records, after an interruption at the end
	aging  *backupfile.Aging // nil if TTLs stay, as in a standby
}

// loads collects records, and passes them to send in the size of log entries.
type loads struct {
	send    func(p ring.PartitionID, records []byte)
	pending [][]byte // records that were not sent yet, by partition
	count   []int    // of pending records
	bytes   int      // of all pending records
}

func newLoads(partitions int, send func(ring.PartitionID, []byte)) *loads {
	return &loads{send: send, pending: make([][]byte, partitions), count: make([]int, partitions)}
}

func (l *loads) add(p ring.PartitionID, record []byte) {
	if l.count[p] >= loadRecords || len(l.pending[p])+len(record) > loadBytes {
		l.flush(p)
	}
	l.pending[p] = append(l.pending[p], record...)
	l.count[p]++
	if l.bytes += len(record); l.bytes > maxPendingBytes {
		l.flushAll()
	}
}

func (l *loads) flush(p ring.PartitionID) {
	if records := l.pending[p]; len(records) > 0 {
		l.pending[p], l.count[p], l.bytes = nil, 0, l.bytes-len(records)
		l.send(p, records)
	}
}

func (l *loads) flushAll() {
	for p := range l.pending {
		l.flush(ring.PartitionID(p))
	}
}

// begin makes all partitions refuse clients. A client may have written a key since states were read. Then begin takes back a new restore,
// and leaves an interrupted one as it is.
func (l *loader) begin(ctx context.Context, states []command.Result) error {
	decided := false
	err := l.eachAfterDecider(ctx, len(states), func(ctx context.Context, p ring.PartitionID) error {
		res, err := l.step(ctx, p, command.Restore{Step: command.RestoreBegin, ID: l.id, After: uint64(states[p].Version)})
		if l.loaded[p] = res.Count != 0; p == decider {
			decided = err == nil
		} else if l.loaded[decider] && uint64(states[p].Version) == l.id {
			l.loaded[p] = true // the seal follows all loads. It forbids an undo, so the rest must not need disk space
		}
		return err
	})
	switch {
	case !errors.Is(err, ErrNotEmpty):
		return err
	case slices.ContainsFunc(states, func(s command.Result) bool { return s.Count&command.RestoreLoading != 0 }):
		return fmt.Errorf("%w; end the interrupted restore with %s", err, undoCommand)
	case decided:
		return l.takeBack(ctx, l.id, len(states), err)
	}
	return err
}

// finish lets clients in after a backup was loaded to its end. It stores the access tokens if the backup is of another cluster. The seal
// comes first, so that a restore which can still be undone has brought no token.
func (l *loader) finish(ctx context.Context, file *backupfile.Reader, opts RestoreOptions) error {
	tokens := file.Manifest.Tokens
	if file.Header.Cluster == l.cluster.id() {
		tokens = nil // this cluster still has the valid ones, and the others must stay revoked
	}
	floor, err := l.floor(file.Manifest.HighestVersion, file.Header.Created)
	if err := cmp.Or(err, checkTokens(tokens, opts.RefuseTokens)); err != nil {
		return err
	}
	if _, err := l.step(ctx, decider, command.Restore{Step: command.RestoreSeal, ID: l.id}); err != nil {
		return err
	}
	if err := l.restoreTokens(ctx, tokens); err != nil {
		return err
	}
	return l.eachAfterDecider(ctx, len(l.loaded), func(ctx context.Context, p ring.PartitionID) error {
		_, err := l.step(ctx, p, command.Restore{Step: command.RestoreFinish, ID: l.id, Revision: floor})
		return err
	})
}

// load sends all records of a file. Each log entry is step with some of them.
func (l *loader) load(ctx context.Context, file *backupfile.Reader, step command.Restore) error {
	g, loadCtx := errgroup.WithContext(ctx)
	room := semaphore.NewWeighted(maxLoads * loadBytes)
	rg := l.cluster.ring()
	entries := newLoads(len(l.loaded), func(p ring.PartitionID, records []byte) {
		size := int64(min(max(len(records), maxLoads*loadBytes/maxSteps), loadBytes))
		if l.loaded[p] {
			return
		}
		if err := room.Acquire(loadCtx, size); err != nil {
			g.Go(func() error { return err }) // the records are dropped, so the load must fail
			return
		}
		g.Go(func() error {
			defer room.Release(size)
			return l.send(loadCtx, p, step, records)
		})
	})
	var keys uint64
	err := eachRecord(file, func(r *command.RestoredRecord) error {
		switch {
		case r.Item != nil:
			keys++
			if record := l.aged(r); record != nil {
				entries.add(rg.Partition(r.Item.Key), record)
			}
		case r.Response != nil:
			entries.add(rg.Partition(r.Response.Hash[:]), r.Encoded)
		default:
			entries.add(rg.Partition(r.Deleted), r.Encoded)
		}
		return context.Cause(loadCtx)
	})
	if err == nil {
		entries.flushAll()
	}
	if failed := g.Wait(); errors.Is(err, ErrBadBackup) {
		return errors.Join(err, failed)
	} else if err = cmp.Or(failed, err); err != nil {
		return err
	}
	if keys != file.Manifest.Keys {
		return badBackup(backupfile.ErrDamaged)
	}
	return nil
}

// aged returns the record of a key with the TTL that is left, or nil if the key has expired.
func (l *loader) aged(r *command.RestoredRecord) []byte {
	switch ttl := r.Item.TTL; {
	case !l.aging.Shorten(r.Item):
		return nil
	case r.Item.TTL == ttl:
		return r.Encoded
	}
	return command.AppendRestoredItem(nil, r.Item)
}

// send loads records into a partition. Short records may replace or delete so many long values that the writes exceed what one log
// entry may do. The partition then refuses the entry as invalid, and gets each half of the records by itself.
func (l *loader) send(ctx context.Context, p ring.PartitionID, step command.Restore, records []byte) error {
	step.Records = records
	res, err := l.step(ctx, p, step)
	if !errors.Is(err, errStepRefused) || res.Status != command.StatusInvalid {
		return err
	}
	var ends []int
	end := 0
	_ = command.VisitChanged(records, func(r *command.RestoredRecord) error { // load has checked them
		end += len(r.Encoded)
		ends = append(ends, end)
		return nil
	})
	if len(ends) < 2 {
		return err
	}
	half := ends[len(ends)/2-1]
	if err := l.send(ctx, p, step, records[:half]); err != nil {
		return err
	}
	return l.send(ctx, p, step, records[half:])
}
