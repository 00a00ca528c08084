package archive

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	deleters   = 8 // files that are deleted at a time
	pruneRetry = time.Minute
	tidyEvery  = 10 * time.Minute // between two searches for the remains of failed uploads
	// listingRest times the duration of a listing pass before the next. Under heavy writes a full backup may end every few seconds.
	listingRest = 20
)

// pruneOnRequest deletes old files, and repeats that until it succeeds.
func (w *writer) pruneOnRequest(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.prune:
		}
		began, verified := time.Now(), w.justStored.Swap(nil)
		top, stretches, err := readStretches(ctx, w.Target, &w.Settings)
		rest := listingRest * time.Since(began)
		if err == nil {
			err = w.pruneListed(ctx, top, stretches, verified)
		}
		if w.outcome(ctx, pruning, &w.pruneErrors, err); err != nil {
			rest = max(rest, pruneRetry)
			routine.Signal(w.prune)
		}
		routine.Sleep(ctx, rest)
	}
}

// removeAbandoned removes, now and then, what the uploads of killed archivers have left in the target.
func (w *writer) removeAbandoned(ctx context.Context) {
	failures := failureLog{log: w.Logger, failed: "the parts of failed uploads were not removed", recovered: "the parts of failed uploads are removed again"}
	isOurs := func(name string) bool {
		_, ok := parseName(name)
		return ok
	}
	for {
		w.outcome(ctx, tidying, &failures, asTargetError(w.Target.RemoveAbandoned(ctx, isOurs)))
		if !routine.Sleep(ctx, tidyEvery) {
			return
		}
	}
}

// errKeepUnknown is returned when neither the flag nor the target says for how long a long archive is kept.
var errKeepUnknown = errors.New("the target records no --keep, and reaches further back than the default: start the archiver with that flag once")

// pruneListed deletes what has expired. top has the records. verified is a full backup that needs no check, or nil.
func (w *writer) pruneListed(ctx context.Context, top *Catalog, all []stretch, verified *File) error {
	keep, recorded := top.recorded()[keepFlag]
	if !w.KeepIsDefault || !recorded {
		keep = w.Keep
	}
	// Release 0.5.0 has recorded nothing. An archive that the default would never have left was kept with a longer --keep.
	unknown := w.KeepIsDefault && !recorded
	if unknown && w.firstKept(all, keep+2*w.FullEvery) > 0 {
		return errKeepUnknown
	}
	kept, err := w.intactBase(ctx, all, w.firstKept(all, keep), verified)
	if err == nil {
		err = w.deleteBefore(ctx, all, kept)
	}
	if err != nil || !unknown {
		return err
	}
	// With the number 0 it replaces no record that another archiver has stored meanwhile.
	return w.archive.storeRecord(ctx, record{keepFlag, keep, File{Time: w.archive.label.Started}})
}

// intactBase returns the newest stretch up to kept that begins with an intact full backup, or 0. The moments after a damaged one are
// restored from an older one. It reads the whole file, because its end shows no flipped bit, and in an encrypted one not even a cut.
func (w *writer) intactBase(ctx context.Context, all []stretch, kept int, verified *File) (int, error) {
	for ; kept > 0; kept-- {
		f := all[kept].first
		if !f.Full {
			continue
		}
		if verified != nil && f.Name == verified.Name && f.Size == verified.Size {
			break
		}
		err := w.archive.read(ctx, f, nil, (*reader).verify)
		if err == nil {
			break
		}
		if !isDamage(err) && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		w.Logger.Warn("a full backup is damaged, so the files before it stay for now", "error", err)
	}
	return kept, nil
}

// stretch sums up the files of a folder from a full backup, or the folder's first file, up to the next full backup. So pruning has the
// names of only one folder in memory.
type stretch struct {
	folder      string
	first, last File
	length      time.Duration // the sum of the steps from first to last
	outlasted   bool          // an earlier stretch has a later file, so the next step does not begin at last
}

// step returns by how much the time between two files ages the archive. It is limited, so that neither a jump of the clock nor a time
// without an archiver counts. Steps back count against the age: the files of two archivers alternate between their clocks.
//
// A step to a full backup may be longer. If the nodes keep losing the changes, nearly all time passes in such steps.
func (s *Settings) step(from, to *File) time.Duration {
	most := s.MaxLag
	if to.Full {
		most = max(most, s.FullEvery)
	}
	return min(max(to.Time.Sub(from.Time), -s.MaxLag), most)
}

// readStretches lists the top and all folders. The stretches are in the order of the cluster's history, which after a jump of the clock
// is not that of the folders.
func readStretches(ctx context.Context, t Target, s *Settings) (top *Catalog, all []stretch, err error) {
	top, folders, err := readTop(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	for _, folder := range onlyDated(folders) {
		files, err := readFolder(ctx, t, folder)
		if err != nil {
			return nil, nil, err
		}
		for i, f := range files {
			if i == 0 || f.Full {
				all = append(all, stretch{folder: folder, first: f, last: f})
				continue
			}
			open := &all[len(all)-1]
			open.length += s.step(&open.last, &f)
			open.last = f
		}
	}
	slices.SortFunc(all, func(a, b stretch) int { return compareFiles(a.first, b.first) })
	var newest File
	for i := range all {
		if all[i].outlasted = compareFiles(all[i].last, newest) < 0; !all[i].outlasted {
			newest = all[i].last
		}
	}
	return top, all, nil
}

// firstKept returns the stretch that begins with the newest full backup older than keep, or 0.
func (s *Settings) firstKept(all []stretch, keep time.Duration) int {
	var age time.Duration
	for i := len(all) - 1; i > 0; i-- {
		this := &all[i]
		length := this.length
		if i+1 < len(all) {
			length = s.lengthUpTo(this, &all[i+1].first)
		}
		if age += length; this.first.Full && age >= keep {
			return i
		}
	}
	return 0
}

// lengthUpTo returns by how much a stretch ages the archive, up to the first file of the next. Stretches overlap if two archivers write to
// different folders, or if the clock was on another day for a while, and that time must not count twice.
func (s *Settings) lengthUpTo(this *stretch, next *File) time.Duration {
	length := this.length
	if !this.outlasted && compareFiles(this.last, *next) < 0 {
		length += s.step(&this.last, next)
	}
	return max(min(length, next.Time.Sub(this.first.Time)), -s.MaxLag)
}

// deleteBefore deletes the files before a stretch. It begins with the newest, so that an interruption leaves a shorter span and not files
// without a base.
func (w *writer) deleteBefore(ctx context.Context, all []stretch, kept int) error {
	deleted, done := 0, map[string]bool{}
	for _, expired := range slices.Backward(all[:kept]) {
		if done[expired.folder] {
			continue
		}
		done[expired.folder] = true
		files, err := readFolder(ctx, w.Target, expired.folder)
		if err != nil {
			return err
		}
		n, _ := slices.BinarySearchFunc(files, all[kept].first, compareFiles)
		if err := deleteFiles(ctx, w.Target, files[:n]); err != nil {
			return err
		}
		deleted += n
	}
	if deleted > 0 {
		w.Logger.Info("old files deleted", "files", deleted)
	}
	return nil
}

func deleteFiles(ctx context.Context, t Target, files []File) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(deleters)
	for _, f := range slices.Backward(files) {
		if running.Err() != nil {
			break
		}
		g.Go(func() error { return t.Delete(running, f.Name) })
	}
	if err := g.Wait(); err != nil {
		return targetError{err}
	}
	return ctx.Err()
}
