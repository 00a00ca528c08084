package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// recordChange is what UpdateAll writes to one record, if that still has its version.
type recordChange struct {
	place   commitPlace
	version api.Version
	op      api.TxnOp
}

// prepare passes the records of a page to the function. It adds the values that are no objects to the page's misfits, or fails for them.
func (u *updater) prepare(ctx context.Context, page *listedPage) (changes []recordChange, _ error) {
	for _, item := range page.items {
		isEntry, err := u.isEntry(ctx, item.Key)
		if err != nil {
			return nil, asSetback(err)
		}
		if isEntry || keyformat.IsProtected(item.ContentType) {
			continue
		}
		if !isObject(item.Value) {
			misfit := api.Misfits{Count: 1, Key: item.Key}
			if u.failsAtMisfits() {
				return nil, u.failed(item.Key, noObjectError{&MisfitsError{Misfits: misfit}})
			}
			page.misfits.Add(misfit)
			continue
		}
		place := placeOf(u.c.space, item.Key)
		if u.at.covers(u.c.space, place) {
			continue
		}
		op, err := u.change(ctx, item)
		if err != nil {
			return nil, err
		}
		if op.Kind != "" {
			changes = append(changes, recordChange{place, item.Version, op})
		}
	}
	return changes, nil
}

// isEntry reports whether a key is the entry of a journal. Its readers would take a new version for another entry.
func (u *updater) isEntry(ctx context.Context, key string) (bool, error) {
	journal, number := keyformat.SplitEntry(key)
	if number == 0 || journal == "" {
		return false, nil
	}
	if journal != u.journal { // the id of a record may have 19 digits too
		counter, err := u.get(ctx, journal)
		if err != nil {
			return false, err
		}
		u.journal = journal
		u.isJournal = keyformat.IsCounter(counter.ContentType)
	}
	return u.isJournal, nil
}

// get is Client.getOrAbsent as bulk work.
func (u *updater) get(ctx context.Context, key string) (Item, error) {
	item, err := u.c.get(ctx, u.c.readCall(opUpdateAll, key, nil).asBulk())
	if errors.Is(err, ErrNotFound) {
		return Item{}, nil
	}
	return item, err
}

func isObject(value []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(value, " \t\r\n"), []byte("{")) && jsondoc.Check(value) == nil
}

// noObjectError is the ErrMisfits for a value that no patch can change.
type noObjectError struct{ misfits *MisfitsError }

func (noObjectError) Error() string {
	return "the value is no JSON object: correct or delete it, or set OnMisfits to api.MisfitsReport to leave such values unchanged"
}

func (e noObjectError) Unwrap() error { return e.misfits }

// change returns the operation for one record. It has no kind if the record stays as it is.
func (u *updater) change(ctx context.Context, item Item) (api.TxnOp, error) {
	result, err := u.fn(item)
	if err != nil {
		return api.TxnOp{}, err
	}
	if whole, ok := result.(Replacement); ok {
		return u.replace(ctx, item.Key, whole)
	}
	patch, err := encodePatch(result)
	if err != nil {
		return api.TxnOp{}, u.failed(item.Key, err)
	}
	if string(patch) == "null" || string(patch) == "{}" {
		return api.TxnOp{}, nil
	}
	if err := jsondoc.CheckPatch(patch); err != nil {
		return api.TxnOp{}, u.failed(item.Key, fmt.Errorf("%w: the function must return an object or nil: %w", ErrInvalid, err))
	}
	return api.TxnOp{Kind: api.OpPatch, Key: []byte(item.Key), Value: patch}, nil
}

// replace reads the media type, which a listing lacks. If the record has changed meanwhile, the condition on its version fails.
func (u *updater) replace(ctx context.Context, key string, whole Replacement) (api.TxnOp, error) {
	if !isObject(whole) {
		return api.TxnOp{}, u.failed(key, &api.InvalidError{Where: "the Replacement", Detail: "is no JSON object"})
	}
	now, err := u.get(ctx, key)
	if err != nil {
		return api.TxnOp{}, asSetback(err)
	}
	return api.TxnOp{Kind: api.OpPut, Key: []byte(key), Value: bytes.Clone(whole), ContentType: now.ContentType, KeepTTL: true}, nil
}
