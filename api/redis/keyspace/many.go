package keyspace

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn"
)

const (
	// ManyKeys limits the keys of a command that runs in pieces of MaxKeys.
	ManyKeys = 100_000
	// manyKeyMemory is what such a command takes for each key: its place in a piece, its mark, its item and its entry in a View.
	manyKeyMemory = 384
	// parallelPieces lets ManyKeys be read twice in eight round trips.
	parallelPieces = 50
	// manyAttempts is how often such a command reads keys that keep changing.
	manyAttempts = 5
)

var errKeptChanging = Abort(fmt.Sprintf("keys kept changing or being removed during the read: name at most %d in one command", MaxKeys))

// piece is a part of the keys of a command, with what a read has found.
type piece struct {
	keys  [][]byte
	marks []mark
	items []txn.Item

	latest []mark // of the last round that has compared marks
}

// cut returns pieces that have each key once. Each piece involves few partitions.
func (db *DB) cut(ctx context.Context, keys [][]byte) (pieces []*piece, err error) {
	if err := AwaitMemory(ctx, int64(len(keys))*manyKeyMemory, 0); err != nil {
		return nil, ErrorOf(err, false)
	}
	for _, ofPartition := range db.byPartition(distinct(keys)) {
		for part := range slices.Chunk(ofPartition, MaxKeys) {
			if len(pieces) == 0 || len(pieces[len(pieces)-1].keys)+len(part) > MaxKeys {
				pieces = append(pieces, new(piece))
			}
			last := pieces[len(pieces)-1]
			last.keys = append(last.keys, part...)
		}
	}
	return interleave(pieces), nil
}

// interleave orders pieces so that those that run at one time are spread over the partitions. Otherwise one leader would get them all,
// while the others are idle.
func interleave(pieces []*piece) (ordered []*piece) {
	waves := (len(pieces) + parallelPieces - 1) / parallelPieces
	for first := range waves {
		for i := first; i < len(pieces); i += waves {
			ordered = append(ordered, pieces[i])
		}
	}
	return ordered
}

// eachPiece calls run concurrently, with a claim for each call. After an error it begins no further call, and lets the others finish.
func eachPiece(ctx context.Context, pieces []*piece, run func(context.Context, *piece) error) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(parallelPieces)
	for _, p := range pieces {
		group.Go(func() error {
			if failed.Err() != nil {
				return errNoTime
			}
			own := budget.NewContext(ctx, budget.Of(ctx).Pool)
			defer own.Claim.Release()
			return ErrorOf(run(own, p), false)
		})
	}
	return group.Wait()
}

// DeleteMany deletes up to ManyKeys, not atomically. It returns how many have existed. If it fails part way, its error has the code Unknown.
func (db *DB) DeleteMany(ctx context.Context, keys [][]byte) (int64, error) {
	pieces, err := db.cut(ctx, keys)
	if err != nil {
		return 0, err
	}
	var deleted atomic.Int64
	var inDoubt atomic.Bool
	err = eachPiece(ctx, pieces, func(ctx context.Context, p *piece) error {
		w, size := Deletion(p.keys), 0
		for _, key := range p.keys {
			size += 2 * len(key)
		}
		out, err := db.transact(forPiece(ctx, deleted.Load()), &txn.Request{Then: w.Ops}, size)
		if err == nil {
			deleted.Add(w.Reply(out.Results).Int)
		} else if IsUnknown(err) {
			inDoubt.Store(true)
		}
		return err
	})
	if err != nil && (deleted.Load() > 0 || inDoubt.Load()) {
		return 0, partlyDeleted(deleted.Load(), err)
	}
	return deleted.Load(), err
}

func partlyDeleted(n int64, err error) error {
	return &Error{Unknown, fmt.Sprintf("the command has deleted %d keys, and others may remain; send it again: %s", n, AsError(err, true).Reason), err}
}

// ReadMany returns the reply of body, which reads up to ManyKeys as of one moment. Without values, body may only ask whether they exist.
//
// It reads all keys without locks, and then their marks. A key with the same mark was valid all the time between. The other keys are read
// again at one moment, if they fit one transaction. The marks of the rest must then hold once more.
func (db *DB) ReadMany(ctx context.Context, keys [][]byte, values bool, body func(*View) resp.Value) (resp.Value, error) {
	pieces, err := db.cut(ctx, keys)
	if err != nil {
		return resp.Value{}, err
	}
	claim := budget.Of(ctx)
	before := claim.Bytes()
	var again piece
	read := db.store.ReadEach
	for attempt := 0; attempt < manyAttempts && (attempt == 0 || HasTime(ctx)); attempt++ {
		if attempt == 0 || !db.fitOneTxn(again.keys) {
			again = piece{}
			claim.Set(before)
			err = db.readPieces(ctx, pieces, values, read)
			read = db.store.Peek // if each round let keys expire, no two would agree while deadlines keep passing
		} else {
			again.items, err = db.readTogether(ctx, again.keys, values)
		}
		if err != nil {
			return resp.Value{}, err
		}
		switch same, err := db.unchanged(ctx, pieces, again.keys); {
		case err != nil:
			return resp.Value{}, err
		case same:
			return db.replyOf(ctx, append(pieces, &again), body)
		}
		metRival(ctx)
		again.keys = unsteadyKeys(pieces)
	}
	return resp.Value{}, errKeptChanging
}

// replyOf runs body on the items of pieces. If a key is in several, the last one counts.
func (db *DB) replyOf(ctx context.Context, pieces []*piece, body func(*View) resp.Value) (reply resp.Value, err error) {
	err = budget.Of(ctx).Run(ctx, func() error {
		v := &View{ctx: ctx, db: db, many: true, entries: make(map[string]*entry)}
		for _, p := range pieces {
			v.store(p.keys, p.items)
		}
		computed := body(v)
		if v.Keep(computed); v.err == nil {
			reply = computed
		}
		return v.err
	})
	return reply, ErrorOf(err, false)
}

// fitOneTxn reports whether one transaction can lock keys. Its limit applies to each partition.
func (db *DB) fitOneTxn(keys [][]byte) bool {
	counts := make(map[ring.PartitionID]int)
	for _, key := range keys {
		p := db.store.Partition(key)
		counts[p]++
		if counts[p] > api.MaxTxnItems {
			return false
		}
	}
	return true
}

// readTogether reads keys as of one moment, with locks if necessary. It asks for the versions alone only if the values are too large:
// that takes exclusive locks, which reservations delay.
func (db *DB) readTogether(ctx context.Context, keys [][]byte, values bool) ([]txn.Item, error) {
	claim := budget.Of(ctx)
	before, memory := claim.Bytes(), int64(len(keys))*itemMemory
	if err := AwaitMemory(ctx, memory, 0); err != nil {
		return nil, ErrorOf(err, false)
	}
	if items, err := db.store.Read(ctx, keys); values || !isTooLarge(err) {
		claim.Reuse(claim.Bytes() - memory)
		return items, ErrorOf(err, false)
	}
	claim.Reuse(before)
	versions, err := db.versions(ctx, keys)
	items := make([]txn.Item, len(versions))
	for i, version := range versions {
		items[i].Version = version
	}
	return items, err
}

func (db *DB) readPieces(ctx context.Context, pieces []*piece, values bool, read itemRead) error {
	claim := budget.Of(ctx)
	var total atomic.Int64
	return eachPiece(ctx, pieces, func(ctx context.Context, p *piece) (err error) {
		if !values {
			p.marks, err = db.marksOf(ctx, p.keys, read)
			p.items = make([]txn.Item, len(p.marks))
			for i, m := range p.marks {
				p.items[i].Version = m.version
			}
			return err
		}
		items, err := read(ctx, p.keys)
		if err != nil {
			return err
		}
		size := int64(0)
		for i := range items {
			size += int64(len(items[i].Value))
		}
		if total.Add(size) > MaxBytes {
			return errLargeReply
		}
		p.items, p.marks = items, marksIn(items)
		budget.Of(ctx).Release()
		return claim.Take(size)
	})
}

// unchanged reads the marks again. It reports whether all are as in the first round, but for those of some ascending keys.
func (db *DB) unchanged(ctx context.Context, pieces []*piece, except [][]byte) (bool, error) {
	var changed atomic.Bool
	err := eachPiece(ctx, pieces, func(ctx context.Context, p *piece) (err error) {
		p.latest, err = db.marksOf(ctx, p.keys, db.store.Peek)
		for i, m := range p.latest {
			if _, excepted := slices.BinarySearchFunc(except, p.keys[i], bytes.Compare); !excepted && m != p.marks[i] {
				changed.Store(true)
			}
		}
		return err
	})
	return !changed.Load(), err
}

// unsteadyKeys returns in order the keys that have changed, and the absent ones: any removal in its partition changes the mark of such a key.
func unsteadyKeys(pieces []*piece) (keys [][]byte) {
	for _, p := range pieces {
		for i, m := range p.marks {
			if m.version == 0 || m != p.latest[i] {
				keys = append(keys, p.keys[i])
			}
		}
	}
	return distinct(keys)
}
