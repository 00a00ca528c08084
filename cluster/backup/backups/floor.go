package backups

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// restoreGap is how far new versions and fencing tokens are above those of the backup at least, so that none comes again that the
	// backup's cluster gave out later.
	restoreGap = 1 << 40
	// maxRestoreFloor leaves as many versions again below their limit.
	maxRestoreFloor = 1<<53 - restoreGap
	// clockSlack is how far the clock of a restore may be behind that of the backup, and still raise the floor.
	clockSlack = 24 * time.Hour
)

// restoreFloor returns the number above which versions and fencing tokens begin after a restore. highest and created are the backup's.
//
// Two clusters that are restored from one file share nothing but the wall clock. The floor grows by one each microsecond, faster than
// a partition gives out versions. So the later cluster begins above all that the earlier one gave out.
func restoreFloor(highest uint64, created, now time.Time) (command.Version, error) {
	if highest > maxRestoreFloor-restoreGap {
		return 0, fmt.Errorf("%w: its highest version, %d, leaves too few below 2^53; run \"ringkv restore --undo\", then restore it with --into, which gives new versions",
			ErrBadBackup, highest)
	}
	// A salvaged backup may have the zero time, and the 2,000 years since then do not fit.
	age := now.Add(clockSlack).UnixMicro() - max(created.UnixMicro(), 0)
	floor := highest + restoreGap + uint64(max(age, 0))
	if floor > maxRestoreFloor {
		return 0, fmt.Errorf("%w: the backup is of %s and this node's clock says %s, so new versions would come too close to 2^53; correct the clock, then send the backup again",
			router.ErrUnavailable, created.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return command.Version(floor), nil
}
