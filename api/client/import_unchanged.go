package client

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/api"
)

// writeUnchanged writes a batch of an import with ImportOptions.IfUnchanged.
//
// A transaction cannot require that a key is absent or has a version. So the first attempt requires that the keys are absent, which
// is all that an empty cluster needs. Its refusal has the versions of the keys that exist. The next attempt requires these versions for the
// keys that are unchanged, and leaves the others out. The condition of an item changes at most once, so the attempts end.
func (b *bulk) writeUnchanged(ctx context.Context, batch []bulkItem, onChanged func(key string)) error {
	var newer []bulkItem
	for len(batch) > 0 {
		found, err := failedVersions(b.transact(ctx, batch, ExactlyOnce()))
		if err != nil {
			return err
		}
		if len(found) == 0 {
			break
		}
		var next []bulkItem
		for _, it := range batch {
			switch version, failed := found[string(it.op.Key)]; {
			case !failed || it.when.Test == 0:
				next = append(next, it)
			case version == it.version && it.when.Test == api.TestAbsent:
				it.when = api.TxnCondition{Test: api.TestVersion, Key: it.op.Key, Version: version}
				next = append(next, it)
			default:
				newer = append(newer, it)
			}
		}
		batch = next
	}
	b.count(len(batch), 0)
	changed, err := b.withOtherValues(ctx, newer)
	if err != nil {
		return err
	}
	b.record(func(r *ImportResult) {
		r.Equal += len(newer) - len(changed)
		r.Changed += len(changed)
		for i := 0; onChanged != nil && i < len(changed); i++ {
			onChanged(changed[i])
		}
	})
	return nil
}

// withOtherValues returns the keys that do not have the values of their items. Nodes compare the values, because the stored ones may be
// too large for one response.
func (b *bulk) withOtherValues(ctx context.Context, items []bulkItem) ([]string, error) {
	var other []string
	for len(items) > 0 {
		tests := make([]bulkItem, len(items))
		for i, it := range items {
			tests[i] = bulkItem{op: api.TxnOp{Key: it.op.Key}, when: api.TxnCondition{Test: api.TestValue, Key: it.op.Key, Value: it.op.Value}}
		}
		found, err := failedVersions(b.transact(ctx, tests))
		if err != nil || len(found) == 0 {
			return other, err
		}
		var rest []bulkItem
		for _, it := range items {
			if _, failed := found[string(it.op.Key)]; failed {
				other = append(other, string(it.op.Key))
			} else {
				rest = append(rest, it)
			}
		}
		items = rest
	}
	return other, nil
}

// failedVersions returns the versions of the keys whose conditions have failed a transaction. It returns err if that has another cause.
func failedVersions(err error) (map[string]api.Version, error) {
	found := make(map[string]api.Version)
	if refused, ok := errors.AsType[*api.TxnFailedError](err); ok {
		for _, f := range refused.Failed {
			if f.In == api.SectionIf {
				found[string(f.Key)] = f.Version
			}
		}
	}
	if len(found) == 0 {
		return nil, err
	}
	return found, nil
}
