//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
	"github.com/ringkv/ringkv/internal/routine"
)

// These tests follow a refusal, or the steps of docs/restore-journals.md and docs/roll-back-a-group.md, to the letter.

const restoreByKey = "If the mistake has deleted only journals, restore only those, each with its key as the prefix"

func ledgerKey(journal int) string { return fmt.Sprintf("shop/ledger/{%d}", journal) }

// appendTo appends an entry for each letter.
func (s *ledgerShop) appendTo(journal int, letters string) {
	for _, letter := range []byte(letters) {
		_, err := s.c.Transact(s.within(patience), client.NewTxn().Append(ledgerKey(journal), []byte{letter}))
		s.must(err)
	}
}

// work runs a worker until it has caught up.
func (s *ledgerShop) work() {
	defer s.startWorker()()
	s.settle()
}

// retire does what "ringkv journal delete" does.
func (s *ledgerShop) retire(journal int) {
	opts := client.DeleteJournalOptions{Positions: []string{s.group.Positions}}
	if done, err := s.c.DeleteJournal(s.within(patience), ledgerKey(journal), opts); err != nil || !done.Deleted {
		s.fail("journal %d was not deleted: %v", journal, err)
	}
}

// wantTotal works, and then requires the sum of all points.
func (s *ledgerShop) wantTotal(want int64) {
	s.work()
	var total int64
	for item, err := range s.c.List(s.within(patience), client.ListOptions{Prefix: "shop/points/"}) {
		s.must(err)
		n, _ := item.Int()
		total += n
	}
	if total != want {
		s.fail("the total is %d, want %d", total, want)
	}
}

// backupWithABacklog returns a backup in which the group has handled journal 0, and has not begun journal 1. Each has one entry.
func (s *ledgerShop) backupWithABacklog() []byte {
	s.appendTo(0, "a")
	s.work()
	s.appendTo(1, "a")
	return s.backup()
}

// A rollback would lose the effects of the journals that retention has removed since the backup.
func TestAdviceForADeletedJournalLosesNoEffect(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		file := s.backupWithABacklog()
		for j := 2; j < 22; j++ {
			s.appendTo(j, "abcde")
		}
		s.work()
		for j := 1; j < 22; j++ {
			s.retire(j)
		}
		s.delete(ledgerKey(0))
		s.wantRefusal(file, "shop/", restoreByKey)
		s.must(s.restore(file, ledgerKey(0)))
		s.work()
		s.appendTo(0, "b")
		s.wantTotal(103)
	})
}

func TestOverwriteNeedsARollback(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		file := s.backupWithABacklog()
		s.work()
		s.retire(1)
		overwrite := clientrestore.Options{Prefix: "shop/", Into: "shop/", Overwrite: true}
		if err := restoreAsTheCommand(s.within(patience), s.c, file, overwrite); !liverestore.IsRefusal(err) {
			s.fail("with stopped workers, but without a rollback: %v", err)
		}
		s.delete("shop/at/", "shop/points/")
		s.must(restoreAsTheCommand(s.within(patience), s.c, file, overwrite))
		s.wantTotal(2)
	})
}

// The function keeps a key for each open parcel. It has deleted that of parcel 1 since the backup.
func TestAdviceToRestorePositionsUndoesNoEffect(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		defer routine.Start(s.t.Context(), func(ctx context.Context) {
			_ = s.c.Consume(ctx, s.group, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
				if string(e.Value) == "o" {
					tx.Put("shop/open/"+e.Name, nil)
				} else {
					tx.Delete("shop/open/" + e.Name)
				}
				return nil
			})
		})()
		for j, letters := range []string{"oc", "o", "o"} {
			s.appendTo(j, letters)
		}
		s.pass(10 * time.Second)
		file := s.backup()
		s.appendTo(1, "c")
		s.pass(time.Second)
		s.retire(0)
		s.delete(ledgerKey(2))
		s.pass(time.Second) // until the worker has stored its problem
		s.wantRefusal(file, ledgerKey(0), `Restore the prefix "shop/at/{0}" first`)
		s.wantRefusal(file, "shop/ledger/", `Restore the prefix "shop/at/" first. Do not restore the group's effects`)
		s.must(s.restore(file, "shop/at/"))
		s.must(s.restore(file, "shop/ledger/"))
		s.settle()
		var open []string
		for item, err := range s.c.List(s.within(patience), client.ListOptions{Prefix: "shop/open/"}) {
			s.must(err)
			open = append(open, item.Key)
		}
		if !slices.Equal(open, []string{"shop/open/{2}"}) {
			s.fail("these parcels are open: %q", open)
		}
	})
}

func TestRollbackWithAJournalThatHasStartedAgain(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		s.appendTo(1, "ab")
		s.work()
		file := s.backup()
		s.retire(1)
		s.appendTo(1, "cde")
		s.wantTotal(5)
		s.delete("shop/points/", "shop/at/")
		done, err := s.c.ImportBackup(s.within(patience), bytes.NewReader(file), "shop/", "")
		s.must(err)
		for _, key := range done.Journals.Restarted {
			status, err := s.c.JournalStatus(s.within(patience), s.group, key[len(s.group.Journals):])
			s.must(err)
			s.must(s.c.Resume(s.within(patience), s.group, status, client.JournalStart()))
		}
		s.wantTotal(5)
	})
}

// The check sees retired journals only in a backup from after the rollback. From an earlier one, journals are restored by their keys.
func TestSecondMistakeAfterARollback(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		earlier := s.backupWithABacklog()
		s.delete("shop/at/", "shop/points/")
		s.must(s.restore(earlier, "shop/"))
		later := s.backup()
		s.work()
		s.retire(1)
		s.delete(ledgerKey(0))
		s.wantRefusal(later, "shop/", restoreByKey)
		s.must(s.restore(earlier, ledgerKey(0)))
		s.work()
		s.appendTo(0, "b")
		s.wantTotal(3)
	})
}

func TestJournalWithoutAPositionYetIsRestoredWithAllowRepeats(t *testing.T) {
	ledgerShopScript(t, 4, func(s *ledgerShop) {
		file := s.backupWithABacklog()
		s.delete("shop/ledger/")
		s.wantRefusal(file, "shop/ledger/", `--allow-repeats is safe for it if "ringkv journal delete" has not run since the restore point`)
		_, err := s.c.ImportBackupWith(s.within(patience), bytes.NewReader(file), client.ImportBackupOptions{Prefix: "shop/ledger/", AllowRepeats: true})
		s.must(err)
		s.wantTotal(2)
	})
}
