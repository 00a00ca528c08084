package indexes

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
)

// Check returns an error unless a cluster can have all of these definitions at once.
func Check(definitions []fieldindex.Definition) error {
	_, err := withOnly(fieldindex.Set{}, definitions)
	return err
}

// Replace makes the definitions those of the cluster, for the restore or the standby with an ID. The indexes that stay keep their
// entries. No client can query meanwhile, so it does not wait for other nodes.
//
// running must return an error once this request may no longer change the cluster. Replace calls it between its read and its conditional
// write, so a late request cannot overwrite a later change. Errors: those of Check, of running, of Current and of a write.
func (r *Registry) Replace(ctx context.Context, restore uint64, definitions []fieldindex.Definition, running func() error) error {
	isDone := func(set fieldindex.Set) bool { // the record of an earlier restore must go, or a late Revert would use it
		return fieldindex.SameDefinitions(set.Definitions(), definitions) && (set.Replaced == nil || set.Replaced.Restore == restore)
	}
	if isDone(r.refresh(ctx)) { // so a standby goes on while the metadata group has no leader
		return nil
	}
	_, err := r.change(ctx, func(set fieldindex.Set) (fieldindex.Set, bool, error) {
		if isDone(set) {
			return set, false, nil
		}
		if !set.WasReplacedBy(restore) {
			set.Replaced = &fieldindex.Replaced{Restore: restore, Definitions: set.Definitions()}
		}
		next, err := withOnly(set, definitions)
		if err != nil {
			return set, false, err
		}
		return next, true, running()
	})
	return err
}

// Revert returns to the definitions that the cluster had before a restore or a standby. It does nothing if that has changed none, or if
// a client has created or dropped an index since. Errors: those of Current and of a write.
func (r *Registry) Revert(ctx context.Context, restore uint64) error {
	if !r.refresh(ctx).WasReplacedBy(restore) {
		return nil
	}
	_, err := r.change(ctx, func(set fieldindex.Set) (fieldindex.Set, bool, error) {
		if !set.WasReplacedBy(restore) {
			return set, false, nil
		}
		next, err := withOnly(set, set.Replaced.Definitions)
		next.Replaced = nil
		return next, true, err
	})
	return err
}

// withOnly returns the set that has exactly these definitions.
func withOnly(set fieldindex.Set, definitions []fieldindex.Definition) (fieldindex.Set, error) {
	for _, x := range set.Indexes {
		if !slices.ContainsFunc(definitions, func(d fieldindex.Definition) bool { return d.Equal(&x.Definition) }) {
			set, _ = set.Drop(x.Name)
		}
	}
	for _, d := range definitions {
		x, err := fieldindex.New(newID(), d)
		if err == nil {
			set, _, err = set.Add(x)
		}
		if err != nil {
			return set, err
		}
	}
	return set, nil
}
