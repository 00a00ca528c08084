package backups

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// restoreGap is how far new versions and fencing tokens are above those of the backup if the clock is of no use, so that none comes
	// again that the backup's cluster gave out later.
	restoreGap = 1 << 40
	// maxRestoreFloor leaves as many versions again below their limit.
	maxRestoreFloor = 1<<53 - restoreGap
	// clockSlack is how far the clock of a restore may be behind that of the backup, and still raise the floor.
	clockSlack = 24 * time.Hour
)

// restoreFloor returns the number above which versions and fencing tokens begin after a restore. highest and created are the backup's.
//
// Restored clusters share nothing but the wall clock. Its microseconds grow faster than a partition gives out versions. So a cluster that
// begins at them is above every earlier one, whichever backups they came from. They stay below 2^53 until the year 2255.
//
// The floor gets no gap above the backup's highest version while the clock is above that. A backup of a restored cluster would then
// lead ahead of the clock, and the next restore of an older backup would begin lower.
func restoreFloor(highest uint64, created, now time.Time) (command.Version, error) {
	if highest > maxRestoreFloor-restoreGap {
		return 0, fmt.Errorf("%w: its highest version, %d, leaves too few below 2^53; run \"ringkv restore --undo\", then restore it with --into, which gives new versions",
			ErrBadBackup, highest)
	}
	floor := uint64(max(now.UnixMicro(), 0))
	if floor <= max(highest, restoreGap) || created.Sub(now) > clockSlack {
		floor = max(floor, floorAboveBackup(highest, created, now))
	}
	if floor > maxRestoreFloor {
		return 0, fmt.Errorf("%w: the backup is of %s and this node's clock says %s, so new versions would come too close to 2^53; correct the clock, then send the backup again",
			router.ErrUnavailable, created.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return command.Version(floor), nil
}

// floorAboveBackup returns the floor for a clock that is behind the backup. It too grows with the clock, so that a second restore of
// the same backup begins above the first.
func floorAboveBackup(highest uint64, created, now time.Time) uint64 {
	// A salvaged backup may have the zero time, and the 2,000 years since then do not fit.
	age := now.Add(clockSlack).UnixMicro() - max(created.UnixMicro(), 0)
	return highest + restoreGap + uint64(max(age, 0))
}
