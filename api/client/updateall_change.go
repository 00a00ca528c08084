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
		if keyformat.IsProtected(item.ContentType) {
			continue
		}
		if !isObject(item.Value) {
			misfit := api.Misfits{Count: 1, Key: item.Key}
			if u.opts.OnMisfits != api.MisfitsReport {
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
	now, err := u.c.get(ctx, u.c.readCall(opUpdateAll, key, nil).asBulk())
	if err != nil && !errors.Is(err, ErrNotFound) {
		return api.TxnOp{}, asSetback(err)
	}
	return api.TxnOp{Kind: api.OpPut, Key: []byte(key), Value: bytes.Clone(whole), ContentType: now.ContentType, KeepTTL: true}, nil
}
