package badgerdb

import (
	"log/slog"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Neither failure stops the engine or the scrub, so only the board can show that it lasts.
func TestHarmlessFailuresThatLastAreOnTheBoard(t *testing.T) {
	for job, fails := range map[jobs.Name]func(op memfs.Op, name string) bool{
		jobs.Manifest: func(op memfs.Op, name string) bool {
			return op == memfs.OpCreate && filepath.Base(name) == manifestName+".tmp"
		},
		jobs.TableRemoval: func(op memfs.Op, name string) bool { return op == memfs.OpRemove && filepath.Ext(name) == tableSuffix },
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := newTrial(t)
			tr.must(tr.Raise(feature.LargeEngines))
			board := jobs.NewBoard(slog.New(slog.DiscardHandler))
			tr.tree.board = board
			work := func() {
				time.Sleep(time.Minute)
				if job == jobs.TableRemoval { // a commit that cannot write the manifest stops the engine
					tr.write(0, 4, 'b')
					tr.must(tr.Compact())
				}
				tr.must(tr.Scrub(t.Context(), nil))
			}
			tr.disk.before = func(op memfs.Op, name string) error {
				if fails(op, name) {
					return syscall.EACCES
				}
				return nil
			}
			work()
			work()
			if got := board.Failing(); len(got) != 1 || got[0].Job != job || got[0].Cause != jobs.Permission {
				t.Errorf("%+v keep failing, want %s", got, job)
			}
			tr.disk.before = nil
			work()
			if got := board.Failing(); len(got) > 0 {
				t.Errorf("%+v keep failing after a success", got)
			}
			tr.must(tr.close())
		})
	}
}
