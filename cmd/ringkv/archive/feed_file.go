package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// maxKept is how many bytes of a file's selected records stay in memory until the file is verified. A file with more is read twice.
const maxKept = 4 << 20

// verifiedFile is a file of changes that was read to its end.
type verifiedFile struct {
	point
	records  []byte // the selected ones, unless tooLarge
	tooLarge bool

	// Only if the file has whole partitions:
	ring  *ring.Ring
	whole []bool  // by partition
	keys  hashSet // the selected keys that it has in those partitions
}

func (v *verifiedFile) isWhole(key []byte) bool {
	return v.ring != nil && v.whole[v.ring.Partition(key)]
}

// readFiles emits the restore points of a path. It stops at a file that cannot be used, which it notes in failed.
func (f *feed) readFiles(ctx context.Context, path []File) error {
	var v verifiedFile
	for err := range f.archive.readAll(ctx, path, f.countRead, func(r *reader) error { return f.verify(r, &v) }) {
		if err != nil {
			return f.noteFailure(ctx, err)
		}
		if v.ring != nil && v.Number > f.at.Number {
			return f.emitWhole(ctx, &v) // it may list the archive again, which outdates the path
		}
		if err := f.emitFile(ctx, &v, nil); err != nil {
			return err
		}
	}
	return nil
}

// noteFailure takes the error of a file of which nothing was emitted. It returns nil if the feed may try again, or try another file.
func (f *feed) noteFailure(ctx context.Context, err error) error {
	failed, isFile := errors.AsType[*FileError](err)
	switch {
	case ctx.Err() != nil || !isFile || errors.Is(err, ErrForeignFile): // a foreign file may be the only sign that two histories are mixed
		return err
	case isDueToFiles(err):
		f.failed[failed.Name] = err
		return nil
	}
	return f.pauseAfter(ctx, err)
}

// verify reads a file of changes into v, whose memory it reuses.
func (f *feed) verify(r *reader, v *verifiedFile) error {
	if !f.at.position.Precedes(r.position) {
		return fmt.Errorf("%w (it does not follow restore point %d)", ErrForeignFile, f.at.Number)
	}
	*v = verifiedFile{point: r.point(), records: v.records[:0]}
	if err := v.noteWhole(r.Header.Whole); err != nil {
		return err
	}
	keep := func(rec *command.RestoredRecord) error {
		if !f.selects(rec) && f.standby == nil {
			return nil
		}
		if rec.Item != nil && v.isWhole(rec.Item.Key) {
			v.keys.isNew(rec.Item.Key, true)
		}
		v.tooLarge = v.tooLarge || len(v.records)+len(rec.Encoded) > maxKept
		if !v.tooLarge {
			v.records = append(v.records, rec.Encoded...)
		}
		return nil
	}
	err := r.eachBlock(func(records []byte) error { return r.visit(records, keep) })
	v.manifest = r.Manifest
	return err
}

func (v *verifiedFile) noteWhole(partitions []uint32) (err error) {
	if len(partitions) == 0 {
		return nil
	}
	v.whole, v.keys = make([]bool, len(v.position.Partitions)), newHashSet()
	for _, p := range partitions {
		if int(p) >= len(v.whole) {
			return backupfile.ErrDamaged
		}
		v.whole[p] = true
	}
	v.ring, err = ring.New(len(v.whole))
	return err
}

// selects reports whether a record is of a key that the query asks for. An idempotency key never is.
func (f *feed) selects(rec *command.RestoredRecord) bool {
	key := rec.Deleted
	if rec.Item != nil {
		key = rec.Item.Key
	}
	return key != nil && bytes.HasPrefix(key, []byte(f.Prefix)) && (!f.isHistory || len(key) == len(f.Prefix))
}

// emitFile emits deletions, the records of a file, and its commit. After the first record it must not turn to another file: the next
// commit would include records of a different restore point. So it retries this file, or ends the query.
func (f *feed) emitFile(ctx context.Context, v *verifiedFile, deleted [][]byte) error {
	if f.standby != nil {
		return f.loadFile(ctx, v, deleted)
	}
	emit := f.recordEmitter(v.File)
	if err := eachDeletion(deleted, emit); err != nil {
		return err
	}
	if v.tooLarge {
		f.total += v.Size
	}
	if err := f.retry(ctx, func() error { return f.eachRecord(ctx, v, emit) }); err != nil {
		return err
	}
	return f.commit(v.point)
}

func eachDeletion(keys [][]byte, fn func(*command.RestoredRecord) error) error {
	for _, key := range keys {
		if err := fn(&command.RestoredRecord{Deleted: key}); err != nil {
			return err
		}
	}
	return nil
}

// eachRecord calls fn for the records that v has kept. If they were too large, it reads the file again, and passes all of them.
func (f *feed) eachRecord(ctx context.Context, v *verifiedFile, fn func(*command.RestoredRecord) error) error {
	if !v.tooLarge {
		return command.VisitChanged(v.records, fn)
	}
	return f.archive.read(ctx, v.File, f.countRead, func(r *reader) error {
		return r.eachBlock(func(records []byte) error { return r.visit(records, fn) })
	})
}

// recordEmitter returns a function that emits the selected records of a restore point.
func (f *feed) recordEmitter(at File) func(*command.RestoredRecord) error {
	e := &Event{At: at}
	return func(rec *command.RestoredRecord) error {
		if !f.selects(rec) {
			return nil
		}
		e.Kind, e.Item = Delete, api.Item{Key: rec.Deleted}
		if it := rec.Item; it != nil {
			e.Kind, e.Item = Put, api.Item{
				Key: it.Key, Value: it.Value, Version: api.Version(it.Version), ContentType: it.ContentType,
				TTL: time.Duration(it.TTL) * time.Millisecond,
			}
		}
		return asSinkError(f.emit(e))
	}
}
