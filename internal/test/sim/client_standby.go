package sim

import (
	"fmt"
	"strconv"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// standbySteps is how many steps follow the first load of a standby.
const standbySteps = 3

// following takes the new cluster through the steps of a standby, like package backups, and promotes it. Meanwhile it sends the loads
// of earlier steps again, as a slow second follower would.
type following struct {
	*restoring
	number  uint64                                 // of the step
	earlier map[ring.PartitionID][]command.Restore // the loads of complete steps
}

func (w *world) startStandby(then func()) {
	f := &following{
		restoring: &restoring{w: w, id: 1, then: then, versions: make(map[string]command.Version)},
		earlier:   make(map[ring.PartitionID][]command.Restore),
	}
	f.each(func(ring.PartitionID) []command.Restore { return []command.Restore{{Step: command.StandbyBegin}} }, func() { f.intrude(f.step) })
}

// standbyPoint returns the restore point of a step.
func standbyPoint(number uint64) command.RestorePoint {
	if number == 0 {
		return command.RestorePoint{}
	}
	return command.RestorePoint{Cursor: strconv.FormatUint(number, 10)}
}

func (f *following) step() {
	f.number++
	progress := command.StandbyProgress{Number: f.number, Applied: standbyPoint(f.number - 1), Applying: standbyPoint(f.number)}
	loads := f.drawLoads(progress)
	next := f.step
	if f.number > standbySteps {
		next = f.promote
	}
	f.steps(0, []command.Restore{{Step: command.StandbyAnnounce, Standby: progress}}, func() {
		f.each(func(p ring.PartitionID) []command.Restore { return loads[p] }, func() {
			for p := range ring.PartitionID(f.w.cfg.Partitions) {
				if late := f.earlier[p]; len(late) > 0 {
					f.send(p, late[f.w.rng.IntN(len(late))], func(command.Result) {})
				}
				f.earlier[p] = append(f.earlier[p], loads[p]...)
			}
			f.steps(0, []command.Restore{{Step: command.StandbyComplete, Standby: progress}}, next)
		})
	})
}

// drawLoads changes keys of the source, and returns one load for each partition with a change.
func (f *following) drawLoads(progress command.StandbyProgress) map[ring.PartitionID][]command.Restore {
	records := make(map[ring.PartitionID][]byte)
	for i := range restoredKeys {
		key := fmt.Appendf(nil, "restored/%d", i)
		p := f.w.ring.Partition(key)
		switch {
		case f.w.chance(0.6):
		case f.w.chance(0.3):
			records[p] = command.AppendDeletedKey(records[p], key)
			delete(f.versions, string(key))
		default:
			it := command.RestoredItem{Key: key, Value: fmt.Appendf(nil, "value %d", i), Version: command.Version(f.number)}
			records[p] = command.AppendRestoredItem(records[p], &it)
			f.versions[string(key)] = it.Version
		}
	}
	loads := make(map[ring.PartitionID][]command.Restore)
	for p := range records {
		loads[p] = []command.Restore{{Step: command.StandbyLoad, Standby: progress, Records: records[p]}}
	}
	return loads
}

func (f *following) promote() {
	seal := command.Restore{Step: command.StandbySeal, Standby: command.StandbyProgress{Applied: standbyPoint(f.number), Floor: restoredHighest}}
	f.steps(0, []command.Restore{seal}, func() {
		f.each(func(ring.PartitionID) []command.Restore {
			return []command.Restore{{Step: command.StandbyFinish, Revision: restoredHighest}}
		}, f.check)
	})
}
