// Package index stores JSON records in ringkv, with indexes that find them by their fields. Copy this file unchanged.
package index

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
)

// Table describes one kind of record. The value of an index key is the key of its record, which is Prefix + Tag(id).
type Table[R any] struct {
	Prefix  string                   // a folder that contains only these records, such as "parcels/"
	Indexes []string                 // the names of its indexes
	Keys    func(record *R) []string // its index keys: Key(…) + Tag(id), or Key(…) alone in a unique index
}

// Key returns the start of an index key. A field must be a string, an int64 or a time.Time. Numbers and times sort by value, but text does not.
func Key(index string, fields ...any) (key string) {
	for _, field := range fields {
		switch v := field.(type) {
		case string:
			key += url.QueryEscape(v) + "/"
		case time.Time:
			key += v.UTC().Format("2006-01-02T15:04:05.000000Z/")
		default: // a digit for the sign, then the other 63 bits
			key += fmt.Sprintf("%d%019d/", 1+(v.(int64)>>63), v.(int64)&(1<<63-1))
		}
	}
	return "index/" + url.QueryEscape(index) + "/" + key
}

// Tag returns the end of a record's keys, which keeps them in one partition.
func Tag(id string) string { return "{" + url.QueryEscape(id) + "}" }

// Get returns a record, or nil if there is none.
func (t Table[R]) Get(ctx context.Context, tx *client.Tx, id string) (*R, error) {
	record, _, err := t.decode(tx.Get(ctx, t.Prefix+Tag(id)))
	return record, err
}

// Save stores a record with its index keys. A nil record deletes them. A duplicate gets client.ErrConditionFailed, and writes nothing.
func (t Table[R]) Save(ctx context.Context, tx *client.Tx, id string, record *R) error {
	_, old, readErr := t.decode(tx.Get(ctx, t.Prefix+Tag(id)))
	_, keys, err := t.decode(json.Marshal(record)) // as readers will see it
	changed := slices.DeleteFunc(slices.Concat(old, keys), func(k string) bool { return slices.Contains(old, k) && slices.Contains(keys, k) })
	if err = cmp.Or(readErr, err); err == nil {
		err = update(ctx, tx, t.Prefix+Tag(id), changed, keys, false)
	}
	if err == nil && record == nil {
		tx.Delete(t.Prefix + Tag(id))
	} else if err == nil {
		tx.PutJSON(t.Prefix+Tag(id), record)
	}
	return err
}

// Page returns the records of the index keys that opts selects, or fewer. Until next is "", continue with it as Start, or in reverse as End.
func (t Table[R]) Page(ctx context.Context, c *client.Client, opts client.ListOptions) (records []*R, next string, _ error) {
	var listed, owners []string
	for item, err := range c.List(ctx, opts) {
		if err != nil {
			return nil, "", err
		}
		listed = append(listed, item.Key)
		owners = append(owners, string(item.Value))
	}
	items, err := c.GetMany(ctx, owners)
	for i, item := range items {
		if record, keys, err := t.decode(item.Value, nil); err != nil {
			return nil, "", fmt.Errorf("read %s: %w", owners[i], err)
		} else if slices.Contains(keys, listed[i]) && strings.HasPrefix(owners[i], t.Prefix+"{") { // it may have changed since the listing
			records = append(records, record)
		}
	}
	if err != nil || opts.Limit <= 0 || len(listed) < opts.Limit {
		return records, "", err
	} else if opts.Reverse {
		return records, listed[len(listed)-1], nil
	}
	return records, listed[len(listed)-1] + "\x00", nil
}

// Fill corrects an index while clients write. It returns client.ErrConditionFailed for a duplicate, or with checkOnly for any wrong key.
func (t Table[R]) Fill(ctx context.Context, c *client.Client, name string, checkOnly bool) (err error) {
	if !slices.Contains(t.Indexes, name) { // an outdated program would take all keys of a new index for stale
		return fmt.Errorf("%w: this program has no index %q, only %q", client.ErrInvalid, name, t.Indexes)
	}
	for _, prefix := range []string{Key(name), t.Prefix + "{"} { // stale keys go first, because they would count as duplicates
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(32)
		for item, err := range c.List(ctx, client.ListOptions{Prefix: prefix}) {
			ref, keys := string(item.Value), []string{item.Key} // ref is the key of their record
			if prefix != Key(name) {
				ref = item.Key
				_, keys, err = t.decode(item.Value, err)
			}
			keys = slices.DeleteFunc(keys, func(k string) bool { return !strings.HasPrefix(k, Key(name)) || !strings.HasPrefix(ref, t.Prefix+"{") })
			if err != nil {
				return cmp.Or(group.Wait(), fmt.Errorf("read %s: %w", cmp.Or(item.Key, prefix), err))
			}
			group.Go(func() error {
				return c.Txn(ctx, func(tx *client.Tx) error {
					_, wanted, err := t.decode(tx.Get(ctx, ref))
					return cmp.Or(err, update(ctx, tx, ref, keys, wanted, checkOnly))
				})
			})
		}
		err = cmp.Or(err, group.Wait())
	}
	return err
}

// update corrects keys for the record owner: it puts those that are in wanted, and deletes the others unless another record owns them.
func update(ctx context.Context, tx *client.Tx, owner string, keys, wanted []string, checkOnly bool) error {
	owners, err := tx.GetAll(ctx, keys...)
	for i, found := range owners {
		if found != nil && string(found) != owner && slices.Contains(wanted, keys[i]) {
			return fmt.Errorf("%w: %s needs the unique key %s, which belongs to %s", client.ErrConditionFailed, owner, keys[i], found)
		}
	}
	for i, found := range owners {
		switch want := slices.Contains(wanted, keys[i]); {
		case want == (string(found) == owner):
		case checkOnly:
			return fmt.Errorf("%w: %s is %s: fill its index", client.ErrConditionFailed, keys[i], map[bool]string{true: "missing", false: "stale"}[want])
		case want:
			tx.Put(keys[i], []byte(owner))
		default:
			tx.Delete(keys[i])
		}
	}
	return err
}

func (t Table[R]) decode(value []byte, err error) (record *R, keys []string, _ error) {
	err = cmp.Or(err, json.Unmarshal([]byte(cmp.Or(string(value), "null")), &record)) // an absent key is a nil record
	if record == nil || err != nil {
		return nil, nil, err
	}
	return record, t.Keys(record), nil
}
