//go:build unix

package wholetest

import (
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
)

// drawThresholds draws thresholds that the data of a run exceeds. Some keep their production value, so that the others also run alone.
func drawThresholds(rng *rand.Rand) badgerdb.Thresholds {
	return badgerdb.Thresholds{
		TableBytes:      pick[int64](rng, 4<<10, 16<<10, 64<<10),
		LevelZeroTables: pick(rng, 2, 4, 4),
		BaseLevelBytes:  pick[int64](rng, 0, 16, 1<<10, 4<<10),
		CompressBytes:   pick[int64](rng, 0, 1, 1, 16<<10),
		MappedBytes:     pick[int64](rng, 0, 1, 16<<10),
		OpenTables:      pick(rng, 0, 0, 3),
		CheckBytes:      pick[int64](rng, 0, 1, 4<<10, 1),
	}
}

func engineCount(e badgerdb.Event) string { return "engine: " + string(e) }

// checkThresholds requires that the engines of a run have passed exactly those thresholds that were lowered.
func checkThresholds(t *testing.T, low badgerdb.Thresholds, total counts) {
	restarted := total["action: kill"]+total["action: stop"]+total["action: power-loss"]+total["action: blackout"] > 0
	for event, want := range map[badgerdb.Event]bool{
		badgerdb.TableCompressed:    low.CompressBytes > 0,
		badgerdb.TableOnMiddleLevel: low.BaseLevelBytes > 0,
		badgerdb.TooLargeToMap:      low.MappedBytes > 0 || low.OpenTables > 0,
		badgerdb.TableEvicted:       low.OpenTables > 0,
		badgerdb.TableNotVerified:   low.CheckBytes > 0,
	} {
		n := total[engineCount(event)]
		t.Logf("%d %s", n, event)
		if want && event == badgerdb.TableNotVerified && !restarted {
			continue // other actions may have restarted a node, such as an error of its disk
		}
		if (n > 0) != want {
			t.Errorf("%d %s, with the thresholds %+v", n, event, low)
		}
	}
}
