//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
	"github.com/ringkv/ringkv/internal/routine"
)

// ledgerShop is a service below "shop/": journals in "ledger/", a group with positions in "at/", and its totals in "points/".
type ledgerShop struct {
	*world
	c     *client.Client
	group client.Group
}

func ledgerShopScript(t *testing.T, partitions int, play func(*ledgerShop)) {
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: partitions, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
	}, func(w *world) {
		play(&ledgerShop{w, w.nodes[0].admin, client.Group{Journals: "shop/ledger/", Positions: "shop/at/", OnProblem: func(client.JournalProblem) {}}})
	})
}

func (s *ledgerShop) startWorker() (stop func()) {
	c := s.newClient(s.desk, client.Config{Nodes: []string{s.nodes[0].http()}})
	return routine.Start(s.t.Context(), func(ctx context.Context) {
		err := c.Consume(ctx, s.group, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			tx.Add("shop/points/"+e.Name, 1)
			return nil
		})
		if ctx.Err() == nil {
			s.fail("a worker has ended: %v", err)
		}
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

func (s *ledgerShop) backup() []byte { return s.backupOf("shop/") }

func (s *ledgerShop) backupOf(prefix string) []byte {
	stream, err := s.c.Backup(s.within(patience), prefix)
	s.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	s.must(err)
	return file
}

func (s *ledgerShop) delete(prefixes ...string) {
	for _, prefix := range prefixes {
		_, err := s.c.DeletePrefix(s.within(time.Hour), prefix)
		s.must(err)
	}
}

// trim keeps the last entries of each journal.
func (s *ledgerShop) trim(journals int, keep int64) {
	for j := range journals {
		opts := client.TrimOptions{Keep: keep, Positions: []string{s.group.Positions}}
		_, err := s.c.Trim(s.within(patience), fmt.Sprintf("shop/ledger/{%d}", j), opts)
		s.must(err)
	}
}

func (s *ledgerShop) restore(file []byte, prefix string) error {
	_, err := s.c.ImportBackup(s.within(time.Hour), bytes.NewReader(file), prefix, "")
	return err
}

// restoreAsTheCommand checks and restores a prefix through the SDK.
func restoreAsTheCommand(ctx context.Context, c *client.Client, file []byte, o clientrestore.Options) error {
	whole := func(yield func(client.Item, error) bool) { archive.Items(bytes.NewReader(file), "", "")(yield) }
	if err := clientrestore.Check(ctx, c, whole, o); err != nil {
		return err
	}
	_, err := clientrestore.Run(ctx, c, archive.Items(bytes.NewReader(file), o.Prefix, o.Into), o)
	return err
}

func (s *ledgerShop) restoreByTheCommand(file []byte, prefix string) error {
	return restoreAsTheCommand(s.within(time.Hour), s.c, file, clientrestore.Options{Prefix: prefix, Into: prefix})
}

// wantRefusal requires that a node and the command refuse a restore with this advice, and write nothing.
func (s *ledgerShop) wantRefusal(file []byte, prefix, advice string) {
	count := func() int {
		keys, err := s.c.Count(s.within(patience), "shop/")
		s.must(err)
		return keys
	}
	before := count()
	byANode, byTheCommand := s.restore(file, prefix), s.restoreByTheCommand(file, prefix)
	for _, err := range []error{byANode, byTheCommand} {
		if err == nil || !strings.Contains(err.Error(), advice) {
			s.fail("the restore of %s does not advise %s: %v", prefix, advice, err)
		}
	}
	if after := count(); after != before || !errors.Is(byANode, client.ErrWouldRepeat) {
		s.fail("the refused restore has added %d keys: %v", after-before, byANode)
	}
}

// settle resumes the journals that a restore has stopped, and waits for the workers.
func (s *ledgerShop) settle() {
	for range 2 {
		s.pass(10 * time.Second)
		s.t.Log("resumed", s.resume())
	}
	s.pass(10 * time.Second)
}

// resume does what "ringkv journal resume --yes" does after a restore: it accepts the new version of the entry at the position, and passes
// over trimmed entries.
func (s *ledgerShop) resume() (resumed int) {
	for j, err := range s.c.Journals(s.within(time.Hour), s.group) {
		s.must(err)
		if !j.NeedsOperator() || j.Problem.Restarted {
			continue
		}
		after := *j.Position
		if after.Number > 0 {
			entry, err := s.c.Get(s.within(patience), client.EntryKey(s.group.Journals+j.Name, after.Number))
			s.must(err)
			after.Version = entry.Version
		}
		for _, err := range s.c.Entries(s.within(patience), s.group.Journals+j.Name, after) {
			if trimmed, ok := errors.AsType[*client.TrimmedError](err); ok {
				after = client.JournalPosition{Number: trimmed.First - 1}
			}
			break
		}
		if err := s.c.Resume(s.within(patience), s.group, j, after); !errors.Is(err, client.ErrConditionFailed) {
			s.must(err)
		}
		resumed++
	}
	return resumed
}

// wantPoints requires that each journal has either its right total, or a problem.
func (s *ledgerShop) wantPoints(journals int, each int64) {
	var sum int64
	var low, high int
	for j := range journals {
		name := fmt.Sprintf("{%d}", j)
		item, err := s.c.Get(s.within(patience), "shop/points/"+name)
		if !errors.Is(err, client.ErrNotFound) {
			s.must(err)
		}
		n, _ := item.Int()
		sum += n
		if n == each {
			continue
		}
		if status, err := s.c.JournalStatus(s.within(patience), s.group, name); err == nil && status.Problem != nil {
			continue
		}
		if n < each {
			low++
		} else {
			high++
		}
	}
	if low+high > 0 {
		s.t.Errorf("%d totals are too high and %d too low, in journals without a problem; the sum is %d, want %d", high, low, sum, int64(journals)*each)
	}
}

// Nobody appends, and the workers keep running. The shop has other data too, so the delete takes a moment.
func TestMistakenDeleteAndRestoreBesideWorkers(t *testing.T) {
	const journals, entries, carts = 100, 20, 10_000
	for _, c := range []struct{ workers, keep int64 }{{1, 10}, {2, 10}} {
		t.Run(fmt.Sprintf("workers=%d,keep=%d", c.workers, c.keep), func(t *testing.T) {
			ledgerShopScript(t, 4, func(s *ledgerShop) {
				s.fill(journals, entries)
				var puts []client.KeyValue
				for i := range carts {
					puts = append(puts, client.KeyValue{Key: fmt.Sprint("shop/carts/", i)})
				}
				_, err := s.c.PutMany(s.within(time.Hour), puts)
				s.must(err)
				for range c.workers {
					defer s.startWorker()()
				}
				s.pass(10 * time.Second)
				s.trim(journals, c.keep)
				s.wantPoints(journals, entries)
				file := s.backup()

				s.delete("shop/")
				s.pass(10 * time.Second)
				s.must(s.restore(file, "shop/"))
				s.settle()
				s.wantPoints(journals, entries)
			})
		})
	}
}

// A worker that starts after the mistake takes the group for a new one, and stores positions. They would keep the backup's out.
func TestRestoreAfterAWorkerHasStoredNewPositions(t *testing.T) {
	const journals, entries = 100, 20
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		s.fill(journals, entries)
		stop := s.startWorker()
		s.pass(10 * time.Second)
		s.trim(journals, 10)
		file := s.backup()
		stop()
		s.delete("shop/at/", "shop/points/")
		stop = s.startWorker()
		s.pass(10 * time.Second)
		s.delete("shop/ledger/")
		s.pass(10 * time.Second)

		s.wantRefusal(file, "shop/", `stop its workers, take a new backup, and delete the prefix "shop/at/" and the effects`)
		stop()
		s.delete("shop/at/", "shop/points/")
		s.must(s.restore(file, "shop/"))
		defer s.startWorker()()
		s.settle()
		s.wantPoints(journals, entries)
	})
}

// Retention has removed all journals but one, which an operator then deletes by mistake. The backup is newer than all positions.
func TestRestoreOfJournalsAfterRetention(t *testing.T) {
	const journals, entries = 100, 5
	for _, prefix := range []string{"shop/", "shop/ledger/"} {
		t.Run(prefix, func(t *testing.T) {
			ledgerShopScript(t, 4, func(s *ledgerShop) {
				s.fill(journals, entries)
				defer s.startWorker()()
				s.pass(10 * time.Second)
				file := s.backup()
				for j := 1; j < journals; j++ {
					opts := client.DeleteJournalOptions{Positions: []string{s.group.Positions}}
					_, err := s.c.DeleteJournal(s.within(patience), fmt.Sprintf("shop/ledger/{%d}", j), opts)
					s.must(err)
				}
				s.delete("shop/ledger/")
				s.pass(5 * time.Second)
				if prefix != "shop/" {
					s.wantRefusal(file, prefix, `99 journals, such as "shop/ledger/{10}". The prefix omits its positions. Restore the prefix "shop/at/"`)
					s.must(s.restore(file, "shop/at/"))
				}
				s.must(s.restore(file, prefix))
				s.settle()
				s.wantPoints(journals, entries)
			})
		})
	}
}

// The backup has only journals, so the restore must find their group in the cluster.
func TestAllowRepeatsOverridesARefusal(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		s.fill(1, 5)
		defer s.startWorker()()
		s.pass(10 * time.Second)
		file := s.backupOf("shop/ledger/")
		_, err := s.c.DeleteJournal(s.within(patience), "shop/ledger/{0}", client.DeleteJournalOptions{Positions: []string{s.group.Positions}})
		s.must(err)
		s.wantRefusal(file, "shop/", "--into a folder that no group consumes")
		for i, opts := range []client.ImportBackupOptions{{Prefix: "shop/", Into: "check/"}, {Prefix: "shop/", AllowRepeats: true}} {
			_, err = s.c.ImportBackupWith(s.within(patience), bytes.NewReader(file), opts)
			s.must(err)
			s.pass(10 * time.Second)
			s.wantPoints(1, int64(5+5*i))
		}
	})
}

// The token of the command may list no folder above the journals. It needs the positions only if entries return.
func TestRestoreWithATokenForTheJournalsAlone(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		s := &ledgerShop{world: w, c: w.nodes[0].admin}
		s.fill(1, 5)
		_, err := s.c.Transact(w.within(patience), client.NewTxn().Put("shop/at/group/journals", []byte("../ledger/")).Put("shop/at/{0}", []byte("5.0")))
		w.must(err)
		file := s.backup()
		restore := func(name string, read ...string) error {
			token, err := s.c.CreateToken(w.within(patience), api.TokenRequest{Name: name, Read: read, Write: []string{"shop/ledger/"}})
			w.must(err)
			c := w.newClient(w.desk, client.Config{Nodes: []string{w.nodes[0].http()}, Token: token.Token})
			return restoreAsTheCommand(w.within(patience), c, file, clientrestore.Options{Prefix: "shop/ledger/", Into: "shop/ledger/", Overwrite: true})
		}
		w.must(restore("before", "shop/ledger/"))
		s.delete("shop/ledger/")
		if err := restore("narrow", "shop/ledger/"); !errors.Is(err, client.ErrForbidden) || !strings.Contains(err.Error(), "shop/at/{0}") {
			w.fail("without permission to read the positions: %v", err)
		}
		w.must(restore("wide", "shop/ledger/", "shop/at/"))
	})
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
