package lostkeys

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

const maxRanges = 100 // of a Loss

// rebuild returns what stays lost if this node's replica is the base. With r.Through it also replaces the replica by a state without that.
func (s *Service) rebuild(ctx context.Context, p ring.PartitionID, r *request) (Loss, error) {
	if r.Through != 0 {
		ctx = s.cfg.Process.Context() // the partition serves nothing until this is done, whether or not the caller waits
		s.rebuilding.Lock()
		defer s.rebuilding.Unlock()
	}
	loss, file, meta, err := s.build(ctx, p, r)
	if err != nil || r.Through == 0 {
		return loss, err
	}
	// The installation deletes the old state first, and the worker deletes a file that it cannot install. So the file gets a second name.
	kept := filepath.Join(datadir.Replaced(s.cfg.Process.DataDir), file.Name())
	if err := link(filepath.Join(datadir.Snapshots(s.cfg.Process.DataDir), file.Name()), kept); err != nil {
		s.cfg.Process.Logger.Warn("the rebuilt state is not kept if its installation fails", "partition", p, "err", err)
	}
	if err := s.install(ctx, p, file, meta); err != nil {
		_ = os.Remove(kept) // the old state is untouched, or the next start installs the file
		return Loss{}, err
	}
	s.cfg.Process.Logger.Warn("lost keys are dropped", "partition", p, "keys", loss.Keys, "kept_keys", loss.KeptKeys, "index", r.Through)
	if err := s.awaitApplied(ctx, p, r.Through); err != nil {
		return Loss{}, fmt.Errorf("%w; its state is kept in %s", err, kept)
	}
	_ = os.Remove(kept)
	return loss, nil
}

// link gives a file another name, durably.
func link(file, name string) error {
	dir := filepath.Dir(name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(os.Link(file, name), disk.SyncDir(dir), disk.SyncDir(filepath.Dir(dir)))
}

// build reads the partition once to count, since a snapshot begins with its counts. With r.Through it reads it again to write the snapshot.
func (s *Service) build(ctx context.Context, p ring.PartitionID, r *request) (loss Loss, file transfer.File, meta layout.Meta, err error) {
	base, err := s.open(ctx, p, true)
	if err != nil {
		return loss, file, meta, err
	}
	defer base.close()
	if base.Meta.Applied == 0 || r.Through != 0 && (base.Condition != replica.Halted || base.Meta.Applied >= r.Through) {
		return loss, file, meta, errReplaced
	}
	if err := s.checkUnapplied(ctx, base, r.Through); err != nil {
		return loss, file, meta, err
	}
	m, outdated, err := s.merge(ctx, base, r)
	if err != nil {
		return loss, file, meta, err
	}
	size := int64(0)
	rebuilt, err := storage.Rebuild(m, p, base.Meta, r.Through, func(key, value []byte) error {
		size += int64(len(key) + len(value) + recordOverhead)
		return nil
	})
	if err == nil && s.cfg.Disk.Room() < 2*size { // for the file and for the tables
		err = fmt.Errorf("%w: rebuilding the partition needs %d MiB beyond --min-free-bytes; free that much", diskspace.ErrFull, 2*size>>20+1)
	}
	if loss = describe(m, &rebuilt, outdated); err == nil && r.Through != 0 && loss.ID != r.Shown {
		err = errors.New("the partition has lost something else than was shown")
	}
	if err == nil && r.Through == 0 && loss.Keys > 0 {
		loss.SalvageKeys, err = countSalvageable(m, &loss)
	}
	if err == nil && r.Through != 0 {
		file, err = s.write(rebuiltState{m, rebuilt.Meta, r.Through})
	}
	if err != nil {
		return loss, file, meta, err
	}
	if !slices.EqualFunc(base.lost, s.lost(p), equalRanges) { // the others were not asked for the new holes
		if r.Through != 0 {
			file.Remove()
		}
		return loss, file, meta, errMoreDamage
	}
	return loss, file, rebuilt.Meta, nil
}

// countSalvageable returns about how many keys of a loss "ringkv salvage" would save: it rebuilds once more, with all that the base has left.
func countSalvageable(m *merged, loss *Loss) (uint64, error) {
	m.base.guessing = true
	defer func() { m.base.guessing = false }()
	all, err := storage.Rebuild(m, m.base.p, m.base.Meta, 0, func(_, _ []byte) error { return nil })
	return min(max(all.Meta.Keys, loss.KeptKeys)-loss.KeptKeys, loss.Keys), err
}

// checkUnapplied fails if a condition in the entries that a halted base has yet to apply names a newer version than it has. A replica that
// is gone has then applied some of them. They get other versions in the rebuilt state, so an acknowledged write would be undone.
func (s *Service) checkUnapplied(ctx context.Context, base *replicaView, through uint64) error {
	if base.Condition != replica.Halted {
		return nil
	}
	newer := func(v command.Version) bool { return v > base.Meta.Revision }
	return s.eachCommand(ctx, base, cmp.Or(through, base.Commit), func(data []byte) error {
		c, _ := command.Decode(data) // a malformed one changes nothing
		named := slices.Concat(c.Cond.IfMatch, c.Cond.IfNoneMatch)
		if c.Txn != nil && c.Txn.Prepare != nil {
			for _, cond := range c.Txn.Prepare.If {
				named = append(append(named, cond.Want), cond.OneOf...)
			}
		}
		if slices.ContainsFunc(named, newer) {
			return errors.New("it depends on a write that no replica has applied any more, so an older value could return; " +
				"start the nodes that are down, or " + salvageAdvice)
		}
		return nil
	})
}

// recordOverhead is about what a table and the key index need for a record beside its key and value.
const recordOverhead = 64

var errReplaced = errors.New("its replica has been replaced meanwhile")

func equalRanges(a, b engine.KeyRange) bool {
	return bytes.Equal(a.Start, b.Start) && bytes.Equal(a.End, b.End)
}

// merge asks the other replicas what they have lost. It also returns the names of those that give nothing.
func (s *Service) merge(ctx context.Context, base *replicaView, r *request) (m *merged, outdated []string, err error) {
	m = &merged{ctx: ctx, base: base, lost: base.lost}
	for _, id := range r.Unused {
		outdated = append(outdated, s.name(id))
	}
	for _, id := range r.Sources {
		ask := func(first bool, keys engine.KeyRange) (page, error) {
			a, err := s.call(ctx, id, base.p, request{Step: stepRead, Through: r.Through, AsOf: base.Meta.Applied, First: first, Keys: keys})
			return a.Page, err
		}
		first, err := ask(true, engine.KeyRange{})
		if err != nil {
			return nil, nil, err
		}
		if first.Outdated {
			outdated = append(outdated, s.name(id))
			continue
		}
		m.lost = engine.Intersect(m.lost, first.Lost...)
		m.sources = append(m.sources, func(keys engine.KeyRange) (page, error) {
			pg, err := ask(false, keys)
			if err == nil && pg.Outdated {
				err = fmt.Errorf("%s: %w", s.name(id), errReplaced)
			}
			return pg, err
		})
	}
	return m, outdated, nil
}

func describe(m *merged, rebuilt *storage.Rebuilt, outdated []string) Loss {
	had, _ := m.base.Meta.Live()
	l := Loss{
		Partition: m.base.p, Keys: had - min(had, rebuilt.Meta.Keys), KeptKeys: rebuilt.Meta.Keys, Outdated: outdated,
		Locks: rebuilt.Locks, IdempotencyKeys: rebuilt.IdempotencyKeys, Transactions: rebuilt.Transactions,
	}
	if l.Keys > 0 {
		start, end := layout.BucketRange(l.Partition, layout.BucketItem)
		for _, r := range engine.Intersect(m.lost, engine.KeyRange{Start: start, End: end}) {
			l.Ranges = append(l.Ranges, Range{r.Start[layout.PrefixBytes:], r.End[layout.PrefixBytes:]})
		}
		for _, key := range rebuilt.BrokenKeys {
			l.Ranges = append(l.Ranges, Range(engine.OnlyKey(key)))
		}
		slices.SortFunc(l.Ranges, func(a, b Range) int { return bytes.Compare(a.Start, b.Start) })
		l.Ranges, l.MoreRanges = l.Ranges[:min(len(l.Ranges), maxRanges)], len(l.Ranges) >= maxRanges
	}
	l.setID()
	return l
}

// rebuiltState is the result of storage.Rebuild as snapshot.Write reads it: the Meta, and one scan of all records.
type rebuiltState struct {
	from    *merged
	meta    layout.Meta
	through uint64
}

func (r rebuiltState) Get([]byte) ([]byte, error) { return layout.AppendMeta(nil, &r.meta), nil }

func (r rebuiltState) Scan(_, _ []byte, _ bool, fn func(key, value []byte) (bool, error)) error {
	again, err := storage.Rebuild(r.from, r.from.base.p, r.from.base.Meta, r.through, func(key, value []byte) error {
		_, err := fn(key, value)
		return err
	})
	if err == nil && (again.Meta.Keys != r.meta.Keys || again.Meta.Bytes != r.meta.Bytes) { // a table that was set aside has failed again
		return errMoreDamage
	}
	return err
}

// write stores a snapshot among the received ones, durably.
func (s *Service) write(state rebuiltState) (transfer.File, error) {
	p, dir := state.from.base.p, datadir.Snapshots(s.cfg.Process.DataDir)
	path := filepath.Join(dir, fmt.Sprintf("%d-rebuilt-%s.snap", p, rand.Text()))
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return transfer.File{}, err
	}
	w := bufio.NewWriterSize(spaceWriter{f, s.cfg.Disk}, 256<<10)
	err = errors.Join(snapshot.Write(state, p, w), w.Flush(), f.Sync(), f.Close(), disk.SyncDir(dir))
	var file transfer.File
	if err == nil {
		file, err = s.cfg.Files.Open(filepath.Base(path))
	}
	if err != nil {
		return transfer.File{}, errors.Join(err, os.Remove(path))
	}
	return file, nil
}

// spaceWriter fails while the disk is short of space.
type spaceWriter struct {
	to   io.Writer
	disk *diskspace.Monitor
}

func (w spaceWriter) Write(b []byte) (int, error) {
	if w.disk.Usage() > worker.Normal {
		return 0, diskspace.ErrFull
	}
	return w.to.Write(b)
}

// offered is a snapshot that stays if the worker refuses it. Only the worker's goroutine uses taken.
type offered struct {
	transfer.File
	taken bool
}

// OnlyCopy keeps the worker from giving up the installation on a full disk.
func (*offered) OnlyCopy() bool { return true }

func (o *offered) Remove() {
	if o.taken {
		o.File.Remove()
	}
}

// install hands the snapshot to the worker, unless the state that it was made of has been replaced. The worker refuses it during an election.
func (s *Service) install(ctx context.Context, p ring.PartitionID, file transfer.File, meta layout.Meta) error {
	o := &offered{File: file}
	var stopped error
	err := poll(ctx, func() (_ uint64, refused error) {
		refused, stopped = executor.Ask(ctx, s.cfg.Executor, func(w *worker.Worker) error {
			if st, _ := w.Standing(p); st.Condition != replica.Halted || st.Meta.Applied != meta.Applied {
				return errReplaced
			}
			err := w.Restore(p, o, meta)
			o.taken = err == nil
			return err
		})
		return 0, refused
	})
	if stopped != nil {
		return stopped // the worker may have the file; otherwise the next start removes it
	}
	if err != nil {
		file.Remove()
	}
	return err
}

// awaitApplied returns once the replica is installed, however long that takes, and has applied an index.
func (s *Service) awaitApplied(ctx context.Context, p ring.PartitionID, index uint64) error {
	steps := uint64(0)
	return poll(ctx, func() (uint64, error) {
		var installing bool
		var st worker.Standing
		err := s.cfg.Executor.Wait(context.WithoutCancel(ctx), func(w *worker.Worker) {
			installing = w.Restoring(p)
			st, _ = w.Standing(p)
		})
		if installing {
			steps++
		}
		if err == nil && st.Meta.Applied < index {
			err = errors.New("the rebuilt replica does not apply its log")
		}
		return steps + st.Meta.Applied, err
	})
}
