package storage

import (
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Restoring reports whether a backup is being restored. Then the partition refuses the commands of clients, and has only a part of
// the backup's keys.
func (p *Partition) Restoring() bool { return p.meta.Restore.Loading }

// restore applies a step of a restore. A step that was applied before succeeds again; Result.Count of a begin is 1 if this restore
// is sealed or finished. StatusConditionFailed: the partition is not empty, another backup is being restored, the
// restore is given up or is a standby, or an undo comes after the seal or the finish.
func (p *Partition) restore(b engine.Batch, c *command.Command) (command.Result, error) {
	r := c.Restore
	if r.Step.OfStandby() {
		return p.standby(b, r, c.Level)
	}
	done := command.Result{Status: command.StatusRestored}
	state := &p.meta.Restore
	switch {
	case r.Step == command.RestoreState:
		return p.restoreState(), nil
	case state.ID == r.ID && (state.GivenUp || state.Standby) && r.Step != command.RestoreUndo:
		return command.Result{Status: command.StatusConditionFailed}, nil
	case state.ID == r.ID && state.GivenUp && !state.Loading:
		return done, nil
	case r.Step == command.RestoreBegin && state.ID == r.ID:
		if !state.Loading || state.Sealed {
			done.Count = 1
		}
		return done, nil
	case r.Step == command.RestoreBegin:
		if !p.mayBeginRestore(r) {
			return command.Result{Status: command.StatusConditionFailed}, nil
		}
		*state = layout.Restore{ID: r.ID, Loading: true}
		return done, nil
	case r.Step == command.RestoreUndo && !state.Loading && state.ID == r.After:
		*state = layout.Restore{ID: r.ID, GivenUp: true} // its begin may still arrive
		return done, nil
	case state.ID == r.ID && !state.Loading && (r.Step == command.RestoreSeal || r.Step == command.RestoreFinish):
		return done, nil
	case state.ID != r.ID || !state.Loading || state.Sealed && r.Step == command.RestoreUndo:
		return command.Result{Status: command.StatusConditionFailed}, nil
	case r.Step == command.RestoreSeal:
		state.Sealed = true
		return done, nil
	case r.Step == command.RestoreFinish:
		p.meta.Revision = max(p.meta.Revision, r.Revision)
		state.Loading, state.Sealed = false, false
		return done, nil
	case r.Step == command.RestoreUndo:
		return p.undoRestore(b, c.Level)
	}
	return done, command.VisitRestored(r.Records, func(rec *command.RestoredRecord) error {
		if rec.Item != nil {
			return p.restoreItem(b, rec.Item)
		}
		return p.restoreResponse(b, rec.Response)
	})
}

// restoreState returns the result of RestoreState.
func (p *Partition) restoreState() command.Result {
	state := &p.meta.Restore
	res := command.Result{Status: command.StatusRestored, Version: command.Version(state.ID)}
	if state.Loading {
		res.Count |= command.RestoreLoading
	}
	if state.GivenUp {
		res.Count |= command.RestoreGivenUp
	}
	if state.Standby {
		res.Count |= command.RestoreStandby
	}
	if p.used() {
		res.Count |= command.RestoreHasKeys
	}
	return res
}

// used reports whether the partition has keys, or may get some. Expired keys count until they are purged.
func (p *Partition) used() bool { return p.meta.Keys > 0 || len(p.txns.yes) > 0 }

// mayBeginRestore reports whether a restore or a standby with a new ID may begin.
func (p *Partition) mayBeginRestore(r *command.Restore) bool {
	return !p.meta.Restore.Loading && !p.used() && p.meta.Restore.ID == r.After
}

func (p *Partition) restoreItem(b engine.Batch, it *command.RestoredItem) error {
	old, err := p.getLiveHead(b, it.Key)
	if err != nil {
		return err
	}
	length := uint64(len(it.Value))
	rec := layout.Item{
		Version: it.Version, ContentType: []byte(it.ContentType), Length: length, Inline: it.Value, Chunked: layout.IsChunked(length),
	}
	if it.TTL > 0 {
		rec.ExpiresAt = p.meta.Clock + it.TTL
	}
	p.meta.Revision = max(p.meta.Revision, it.Version)
	return p.replace(b, it.Key, &old, &rec)
}

// restoreResponse stores an idempotency key, unless it is stored.
func (p *Partition) restoreResponse(b engine.Batch, r *command.RestoredResponse) error {
	_, _, found, err := readIdempotency(b, p.id, r.Hash)
	if err != nil || found {
		return err // loaded before
	}
	return p.addResponse(b, r)
}

// addResponse stores an idempotency key that is absent. The transaction that used it is not known here.
func (p *Partition) addResponse(b engine.Batch, r *command.RestoredResponse) error {
	rec := idempotencyRecord{hash: r.Hash, bodyHash: r.BodyHash, expiresAt: p.meta.Clock + r.TTL}
	p.nextIdempotencyExpiry = min(p.nextIdempotencyExpiry, rec.expiresAt)
	if err := b.Set(layout.IdempotencyExpiryKey(p.id, rec.expiresAt, r.Hash[:]), nil); err != nil {
		return err
	}
	return p.writeIdempotency(b, &rec, r.Response)
}

// maxUndo is how many keys one RestoreUndo deletes at most. Released builds have logged such entries for restores, so only the limit of a
// standby can be higher.
func (p *Partition) maxUndo() int {
	if p.meta.Restore.Standby {
		return 1024
	}
	return 64
}

// undoRestore deletes some keys, then some idempotency keys, and ends the restore when none is left. An entry of a level below
// feature.CompleteUndo leaves idempotency keys until they expire. From feature.ExclusiveRestores on, the first step makes
// the partition refuse all other steps of the restore.
func (p *Partition) undoRestore(b engine.Batch, level feature.Level) (command.Result, error) {
	if level >= feature.ExclusiveRestores {
		p.meta.Restore.GivenUp = true
	}
	deleted, err := p.undoItems(b)
	if err == nil && deleted == 0 && level >= feature.CompleteUndo {
		deleted, err = p.undoResponses(b)
	}
	if err != nil {
		return command.Result{}, err
	}
	if deleted == 0 {
		p.meta.Restore, p.undone = layout.Restore{ID: p.meta.Restore.ID, GivenUp: true}, nil
	}
	return command.Result{Status: command.StatusRestored, Count: uint32(deleted)}, nil
}

// scanToUndo scans a bucket from where the last entry has stopped. Otherwise each entry would read past the deletions of all earlier ones.
// The result is that of a scan from the start, because nothing is stored once the restore is given up. So a restart may forget the place.
func (p *Partition) scanToUndo(b engine.Batch, bucket layout.Bucket, fn func(k, value []byte) (bool, error)) error {
	start, end := layout.BucketRange(p.id, bucket)
	if !p.meta.Restore.GivenUp {
		return b.Scan(start, end, false, fn)
	}
	if p.undone == nil {
		p.undone = make(map[layout.Bucket][]byte)
	}
	if last, ok := p.undone[bucket]; ok {
		start = slices.Clone(last)
	}
	return b.Scan(start, end, false, func(k, value []byte) (bool, error) {
		p.undone[bucket] = append(p.undone[bucket][:0], k...)
		return fn(k, value)
	})
}

func (p *Partition) undoItems(b engine.Batch) (deleted int, err error) {
	var keys [][]byte
	size := 0
	err = p.scanToUndo(b, layout.BucketItem, func(k, value []byte) (bool, error) {
		rec, err := layout.DecodeItem(value)
		if err != nil {
			return false, err
		}
		key := append([]byte(nil), k[layout.PrefixBytes:]...)
		if !p.expired(key, &rec) {
			keys = append(keys, key)
			size += int(rec.ChunkCount())
		}
		return len(keys) < p.maxUndo() && size < maxChunks, nil
	})
	if err != nil {
		return 0, err
	}
	for _, key := range keys {
		rec, err := p.lookupHead(b, key)
		if err != nil {
			return 0, err
		}
		if err := p.remove(b, key, &rec); err != nil {
			return 0, err
		}
	}
	return len(keys), nil
}

// undoResponses deletes some idempotency keys that came from a backup: they would answer "committed" for transactions whose writes
// are gone. Only the keys of this cluster's own transactions name a transaction, and they stay.
func (p *Partition) undoResponses(b engine.Batch) (deleted int, err error) {
	var found []layout.IdempotencyExpiry
	size := 0
	err = p.scanToUndo(b, layout.BucketIdempotencyKey, func(k, value []byte) (bool, error) {
		var hash [16]byte
		copy(hash[:], k[layout.PrefixBytes:])
		rec, _, err := decodeIdempotency(hash, value)
		if err == nil && rec.txn.IsZero() {
			found = append(found, layout.IdempotencyExpiry{At: rec.expiresAt, Hash: hash})
			size += int(rec.chunkCount())
		}
		return len(found) < p.maxUndo() && size < maxChunks, err
	})
	if err != nil {
		return 0, err
	}
	for _, d := range found {
		if err := p.removeIdempotency(b, d); err != nil {
			return 0, err
		}
	}
	return len(found), nil
}

// restoreCost is an upper bound of what a KindRestore adds to a batch, unless it replaces a long response or repeats a key. Then a Batch
// may have to take the entry back.
func (p *Partition) restoreCost(r *command.Restore) int {
	if r.Step == command.RestoreUndo { // idempotency keys cost less: they may have more chunks, but are short
		return (2*p.maxUndo() + 2*maxChunks) * layout.WriteCost(command.MaxKeyBytes)
	}
	cost, replaced := 0, 0 // a key of a restore replaces at most itself, loaded before
	if r.Step == command.StandbyLoad {
		replaced = p.maxItemChunks()
	}
	// The records were checked by Valid.
	_ = command.VisitChanged(r.Records, func(rec *command.RestoredRecord) error {
		switch it := rec.Item; {
		case it != nil:
			writes := 4 + 2*(1+len(it.Value)/engine.MaxValueBytes) + replaced
			cost += layout.ItemFixedMax + len(it.ContentType) + len(it.Value) + writes*layout.WriteCost(len(it.Key))
		case rec.Response != nil:
			cost += idempotencyCost(0) + responseCost(len(rec.Response.Response))
		default:
			cost += (2 + replaced) * layout.WriteCost(len(rec.Deleted))
		}
		return nil
	})
	return cost
}

// refusesRestoring reports whether a partition refuses a kind of command while a backup is restored.
func refusesRestoring(k command.Kind) bool {
	return k == command.KindPut || k == command.KindDelete || k == command.KindAcquireLease
}
