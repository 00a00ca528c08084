//go:build unix

package wholetest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
)

// ledgerShop is a service below "shop/": it has journals in "ledger/".
type ledgerShop struct {
	*world
	c *client.Client
}

func ledgerShopScript(t *testing.T, partitions int, play func(*ledgerShop)) {
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: partitions, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
	}, func(w *world) {
		play(&ledgerShop{w, w.nodes[0].admin})
	})
}

func (s *ledgerShop) fill(journals, entries int) {
	for j := range journals {
		for left := entries; left > 0; left -= api.MaxTxnAppends {
			txn := client.NewTxn()
			for range min(left, api.MaxTxnAppends) {
				txn.Append(fmt.Sprintf("shop/ledger/{%d}", j), []byte("60"))
			}
			_, err := s.c.Transact(s.within(patience), txn)
			s.must(err)
		}
	}
}

func (s *ledgerShop) backup() []byte {
	stream, err := s.c.Backup(s.within(patience), "shop/")
	s.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	s.must(err)
	return file
}

func (s *ledgerShop) delete(prefixes ...string) {
	for _, prefix := range prefixes {
		s.wipePrefix(s.c, prefix)
	}
}

func (s *ledgerShop) restore(file []byte, prefix string) error {
	_, err := s.c.ImportBackup(s.within(time.Hour), bytes.NewReader(file), prefix, "")
	return err
}

// restoreOptions are flags of "ringkv restore". With Import they are those of "ringkv import", for an export with the same keys.
type restoreOptions struct {
	Prefix, Into                    string
	Overwrite, IgnoreGroups, Import bool
	Effects                         []string
}

// runRestore restores a prefix through the SDK.
func runRestore(ctx context.Context, c *client.Client, file []byte, o restoreOptions) (liverestore.Result, error) {
	into, survey := cmp.Or(o.Into, o.Prefix), &liverestore.Survey{}
	for it, err := range archive.Items(bytes.NewReader(file), o.Prefix, into) {
		if err != nil {
			return liverestore.Result{}, err
		}
		survey.Add(new(clientrestore.ItemOf(&it)))
	}
	restore, err := clientrestore.New(ctx, c, nil, liverestore.Config{
		Source: survey, Prefix: o.Prefix, Into: into, Effects: o.Effects, IgnoreGroups: o.IgnoreGroups, Import: o.Import,
		ReadNumbers: o.Overwrite && !o.Import,
	}, client.ImportOptions{IfAbsent: !o.Overwrite})
	if err != nil {
		return liverestore.Result{}, err
	}
	return restore.Run(ctx, archive.Items(bytes.NewReader(file), o.Prefix, into))
}

// restoreAsTheCommand is runRestore with ErrRestoreIncomplete in the place of the exit code 4.
func restoreAsTheCommand(ctx context.Context, c *client.Client, file []byte, o restoreOptions) error {
	done, err := runRestore(ctx, c, file, o)
	if missing := done.Err(); err == nil && missing != nil {
		return fmt.Errorf("%w: %w", client.ErrRestoreIncomplete, missing)
	}
	return err
}

func (s *ledgerShop) restoreByTheCommand(file []byte, prefix string) error {
	return restoreAsTheCommand(s.within(time.Hour), s.c, file, restoreOptions{Prefix: prefix})
}

// Keys that one transaction writes in a partition have the same version.
func TestRestoredCounterCommitsWithItsFirstEntry(t *testing.T) {
	const key, entries, firstLeft = "shop/ledger/{7}", 300, 11
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		journal := []client.Item{{Key: key, Value: fmt.Append(nil, entries)}}
		for n := int64(firstLeft); n <= entries; n++ {
			journal = append(journal, client.Item{Key: client.EntryKey(key, n), Value: []byte("60"), ContentType: "text/plain", TTL: time.Hour})
		}
		_, err := s.c.Import(s.within(patience), func(yield func(client.Item, error) bool) {
			for i := 0; i < len(journal) && yield(journal[i], nil); i++ {
			}
		}, client.ImportOptions{})
		s.must(err)
		file := s.backup()
		for way, restore := range map[string]func([]byte, string) error{"a node": s.restore, "the command": s.restoreByTheCommand} {
			s.delete("shop/")
			s.must(restore(file, "shop/"))
			counter, err := s.c.Get(s.within(patience), key)
			s.must(err)
			first, err := s.c.Get(s.within(patience), client.EntryKey(key, firstLeft))
			s.must(err)
			keys, err := s.c.Count(s.within(patience), key)
			s.must(err)
			if first.Version != counter.Version || first.ContentType != "text/plain" || first.TTL < 59*time.Minute || keys != len(journal) {
				t.Errorf("%s has restored %d keys, the counter %+v, and the first entry %+v", way, keys, counter, first)
			}
		}
	})
}

// "restore --overwrite", "--all-keys" and "--database 0" write through the SDK. The cluster has no other client.
func TestRestoreByTheCommandKeepsUpWithANode(t *testing.T) {
	for _, load := range []struct{ journals, entries int }{{300, 5}, {30, 500}} {
		ledgerShopScript(t, 4, func(s *ledgerShop) {
			s.fill(load.journals, load.entries)
			file := s.backup()
			rate := func(restore func([]byte, string) error) float64 {
				s.delete("shop/")
				s.pass(5 * time.Second)
				began := time.Now()
				s.must(restore(file, "shop/"))
				return float64(load.journals) / time.Since(began).Seconds()
			}
			node := rate(s.restore)
			command := rate(s.restoreByTheCommand)
			t.Logf("journals of %d entries a second: %.0f by a node, %.0f by the command", load.entries, node, command)
			if command < node/4 {
				t.Error("the command is over four times slower")
			}
		})
	}
}
