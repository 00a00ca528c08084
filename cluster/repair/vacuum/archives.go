package vacuum

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/internal/routine"
)

// awaitArchives returns when every archive that health knows has passed all entries that were applied before the call.
//
// An archiver dates a restore point by the arrival of its header, so the first one that it reports may have been taken before the call. It
// requests the second one only after the first has arrived. That is why the driver waits for two.
func (d *driver) awaitArchives(ctx context.Context) error {
	for range 2 {
		if err := d.awaitRestorePoints(ctx, time.Now()); err != nil {
			return err
		}
	}
	return nil
}

// awaitRestorePoints returns when every archive has reported a restore point after a time. The lag of a silent archive grows, so the wait
// ends with an error when health begins to warn of it.
func (d *driver) awaitRestorePoints(ctx context.Context, after time.Time) error {
	for {
		behind := slices.DeleteFunc(d.cfg.Archives(), func(a backups.Archive) bool { return a.Missing || a.Lag < time.Since(after) })
		if len(behind) == 0 {
			return nil
		}
		if err := checkArchives(behind); err != nil {
			return err
		}
		d.caller.board.begin("waiting for the archive " + behind[0].Name + " to pass the cut")
		if !routine.Sleep(ctx, tickInterval) {
			return context.Cause(ctx)
		}
	}
}

// checkArchives returns an error if an archive is further behind than its archiver allows. It ignores the placeholder for a promoted
// cluster without an archive.
func checkArchives(all []backups.Archive) error {
	for _, a := range all {
		if !a.Missing && a.Lag > a.MaxLag {
			return fmt.Errorf(`the archive %s is %v behind, and still needs the change log; check its archiver, `+
				`or run "ringkv archive forget %s" if it was given up`, a.Name, a.Lag.Round(time.Second), cmp.Or(a.Key, a.Name))
		}
	}
	return nil
}
