//go:build unix

package wholetest

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api/client"
)

// importKeys stores each key as its own value.
func (w *world) importKeys(c *client.Client, keys []string) {
	_, err := c.Import(w.within(patience), func(yield func(client.Item, error) bool) {
		for _, key := range keys {
			if !yield(client.Item{Key: key, Value: []byte(key)}, nil) {
				return
			}
		}
	}, client.ImportOptions{})
	w.must(err)
}

// spreadAndClustered returns ascending keys of all partitions, and between them thousands that lie in one.
func spreadAndClustered(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf("k/%06d", i)
		if i/3000 == 1 {
			keys[i] += "{one}"
		}
	}
	return keys
}

// Pages of these sizes take three ways through a node: gets by the key index, scans up to where the index says, and long pages.
func TestLongListingsHaveEachKeyOnce(t *testing.T) {
	scriptWithPartitions(t, 3, func(w *world, c *client.Client) {
		keys := spreadAndClustered(12_000)
		w.importKeys(c, append([]string{"j", "l"}, keys...))
		for _, opts := range []client.ListOptions{
			{}, {Reverse: true}, {KeysOnly: true, Limit: 9500}, {PageSize: 1000}, {PageSize: 1000, Reverse: true}, {PageSize: 20, Limit: 100},
		} {
			opts.Prefix = "k/"
			want := slices.Clone(keys)
			if opts.Reverse {
				slices.Reverse(want)
			}
			if opts.Limit > 0 {
				want = want[:opts.Limit]
			}
			var got []string
			for it, err := range c.List(w.within(patience), opts) {
				w.must(err)
				got = append(got, it.Key)
				if !opts.KeysOnly && string(it.Value) != it.Key {
					w.fail("%s has the value %q", it.Key, it.Value)
				}
			}
			if !slices.Equal(got, want) {
				w.fail("%+v: the %d keys differ from the %d that are stored", opts, len(got), len(want))
			}
		}
	})
}

// Most transactions of this restore meet keys that exist, and must write exactly the others.
func TestRestoreOfAPrefixKeepsTheKeysThatExist(t *testing.T) {
	scriptWithPartitions(t, 3, func(w *world, c *client.Client) {
		ctx, keys, admin := w.within(patience), spreadAndClustered(4000), w.any((*node).running).admin
		w.importKeys(c, keys)
		backup, err := admin.Backup(ctx, "k/")
		w.must(err)
		file, err := io.ReadAll(backup)
		w.must(err)
		w.must(backup.Close())
		_, err = c.DeletePrefix(ctx, "k/")
		w.must(err)
		want, existing := map[string]string{}, 0
		for i, key := range keys {
			want[key] = key
			if i%37 == 0 || i >= 3000 && i < 3400 {
				want[key] = "newer"
				existing++
				_, err := c.Put(ctx, key, []byte("newer"))
				w.must(err)
			}
		}
		done, err := admin.ImportBackup(ctx, bytes.NewReader(file), "k/", "")
		if err != nil || int(done.Keys) != len(keys)-existing || int(done.Skipped) != existing {
			w.fail("the restore beside %d keys: %+v, %v", existing, done, err)
		}
		got := map[string]string{}
		for it, err := range c.List(ctx, client.ListOptions{Prefix: "k/"}) {
			w.must(err)
			got[it.Key] = string(it.Value)
		}
		if !maps.Equal(got, want) {
			w.fail("the %d keys differ from the %d that are expected", len(got), len(want))
		}
	})
}
