package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// snapshot holds the values of all keys of a run at one moment.
type snapshot map[string][]byte

// number returns the number stored under key, or 0 if the key does not exist.
func (s snapshot) number(key string) (int64, error) {
	value, ok := s[key]
	if !ok {
		return 0, nil
	}
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s is %q, not a number", key, value)
	}
	return n, nil
}

// count returns the number of keys with prefix.
func (s snapshot) count(prefix string) (n int) {
	for key := range s {
		if strings.HasPrefix(key, prefix) {
			n++
		}
	}
	return n
}

// errChanged means that keys changed while the snapshot was read.
var errChanged = errors.New("the data changed while it was read")

// readSnapshot reads a consistent snapshot of all keys with prefix, and describes how.
//
// Up to pageSize keys are read in one read-only transaction. For more keys, it uses several transactions, and then checks that the
// list of keys and all versions are still the same. So between the last read and the first check, all keys had the values that were
// read. If something has changed, it starts again, until ctx ends.
func readSnapshot(ctx context.Context, c *client.Client, prefix string) (snapshot, string, error) {
	for {
		s, how, err := readOnce(ctx, c, prefix)
		if !errors.Is(err, errChanged) || ctx.Err() != nil {
			return s, how, err
		}
	}
}

func readOnce(ctx context.Context, c *client.Client, prefix string) (snapshot, string, error) {
	keys, err := list(ctx, c, prefix)
	if err != nil {
		return nil, "", err
	}
	s, versions := make(snapshot, len(keys)), make(map[string]api.Version, len(keys))
	pages := 0
	for part := range slices.Chunk(keys, pageSize) {
		pages++
		t := client.NewTxn()
		for _, key := range part {
			t.Get(key)
		}
		r, err := c.Transact(ctx, t)
		if err != nil {
			return nil, "", err
		}
		for _, op := range r.Results {
			if op.Exists {
				s[op.Key], versions[op.Key] = op.Value, op.Version
			}
		}
	}
	if err := checkUnchanged(ctx, c, prefix, keys, versions, pages); err != nil {
		return nil, "", err
	}
	if pages <= 1 {
		return s, "one read-only transaction", nil
	}
	return s, fmt.Sprintf("%d read-only transactions, whose versions were checked again at the end", pages), nil
}

// checkUnchanged returns errChanged unless the keys with prefix are still the same and have the same versions.
func checkUnchanged(
	ctx context.Context, c *client.Client, prefix string, keys []string, versions map[string]api.Version, pages int,
) error {
	again, err := list(ctx, c, prefix)
	switch {
	case err != nil:
		return err
	case !slices.Equal(keys, again) || len(versions) != len(keys):
		return errChanged
	case pages <= 1:
		return nil
	}
	for part := range slices.Chunk(slices.Sorted(maps.Keys(versions)), pageSize) {
		t := client.NewTxn()
		for _, key := range part {
			t.IfVersion(key, versions[key])
		}
		_, err := c.Transact(ctx, t)
		if errors.Is(err, client.ErrConditionFailed) {
			return errChanged
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func list(ctx context.Context, c *client.Client, prefix string) ([]string, error) {
	var keys []string
	for item, err := range c.List(ctx, client.ListOptions{Prefix: prefix, KeysOnly: true, PageSize: api.MaxListLimit}) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, item.Key)
	}
	return keys, nil
}
