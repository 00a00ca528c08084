package sim

import (
	"fmt"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// restoring restores a backup into the new cluster, step by step like package backups. Before that it may begin restores and give
// them up. Afterwards it reads everything back, and the other clients start.
type restoring struct {
	w        *world
	id       uint64
	giveUps  int // restores that will be given up
	records  map[ring.PartitionID][][]byte
	versions map[string]command.Version
	then     func()
}

const (
	restoredKeys    = 60
	restoredRecords = 4 // in one log entry
	restoredHighest = 1 << 30
)

func (w *world) startRestore(then func()) {
	r := &restoring{
		w: w, giveUps: w.rng.IntN(3), then: then, records: make(map[ring.PartitionID][][]byte),
		versions: make(map[string]command.Version),
	}
	count := make(map[ring.PartitionID]int)
	for i := range restoredKeys {
		it := command.RestoredItem{Key: fmt.Appendf(nil, "restored/%d", i), Value: fmt.Appendf(nil, "value %d", i), Version: command.Version(1 + w.rng.IntN(1000))}
		r.versions[string(it.Key)] = it.Version
		p := w.ring.Partition(it.Key)
		if count[p]%restoredRecords == 0 {
			r.records[p] = append(r.records[p], nil)
		}
		count[p]++
		last := &r.records[p][len(r.records[p])-1]
		*last = command.AppendRestoredItem(*last, &it)
	}
	r.begin()
}

// each sends a step to every partition at the same time, and repeats it until it was applied.
func (r *restoring) each(step func(p ring.PartitionID) []command.Restore, then func()) {
	waiting := r.w.cfg.Partitions
	for p := range ring.PartitionID(r.w.cfg.Partitions) {
		r.steps(p, step(p), func() {
			if waiting--; waiting == 0 {
				r.w.after(0, then)
			}
		})
	}
}

// steps sends the steps of one partition in order.
func (r *restoring) steps(p ring.PartitionID, steps []command.Restore, then func()) {
	if len(steps) == 0 {
		then()
		return
	}
	r.send(p, steps[0], func(res command.Result) {
		switch {
		case res.Status != command.StatusRestored:
			r.w.violate("partition %d refuses step %d of restore %d: %v", p, steps[0].Step, r.id, res.Status)
		case steps[0].Step == command.RestoreUndo && res.Count > 0:
			r.steps(p, steps, then)
		default:
			r.steps(p, steps[1:], then)
		}
	})
}

func (r *restoring) send(p ring.PartitionID, step command.Restore, then func(command.Result)) {
	step.ID, step.After = r.id, r.id-1
	again := func() { r.send(p, step, then) }
	gateway := r.w.randomNode()
	if gateway == nil {
		r.w.after(requestTimeout, again)
		return
	}
	level := feature.Restores
	if step.Step.OfStandby() {
		level = feature.Standbys
	}
	cmd := command.Append(nil, &command.Command{Kind: command.KindRestore, Level: level, Restore: &step})
	r.w.send(gateway, &request{kind: txnCommand, group: p, data: cmd, done: func(rep reply) {
		if rep.outcome != answered {
			r.w.after(r.w.randomDuration(0, requestTimeout), again)
			return
		}
		then(rep.result)
	}})
}

func (r *restoring) begin() {
	r.id++
	r.each(func(ring.PartitionID) []command.Restore { return []command.Restore{{Step: command.RestoreBegin}} }, func() {
		r.intrude(func() { r.each(r.loads, r.end) })
	})
}

func (r *restoring) end() {
	if r.giveUps > 0 {
		r.giveUps--
		r.w.stats.RestoresGivenUp++
		r.each(func(ring.PartitionID) []command.Restore { return []command.Restore{{Step: command.RestoreUndo}} }, r.begin)
		return
	}
	r.each(func(ring.PartitionID) []command.Restore {
		return []command.Restore{{Step: command.RestoreFinish, Revision: restoredHighest}}
	}, r.check)
}

// loads returns the steps that load a partition. One that will be given up gets some of them.
func (r *restoring) loads(p ring.PartitionID) (steps []command.Restore) {
	for _, records := range r.records[p] {
		if r.giveUps == 0 || r.w.chance(0.7) {
			steps = append(steps, command.Restore{Step: command.RestoreLoad, Records: records})
		}
	}
	return steps
}

// intrude puts a key as a client while the backup is restored, which must be refused.
func (r *restoring) intrude(then func()) {
	gateway := r.w.randomNode()
	if r.giveUps > 0 || gateway == nil { // a put of unknown outcome could arrive between two restores
		then()
		return
	}
	key := []byte("intruder")
	cmd := command.Append(nil, &command.Command{Kind: command.KindPut, Key: key, Value: []byte("x")})
	r.w.send(gateway, &request{kind: writeKey, group: r.w.ring.Partition(key), data: cmd, done: func(rep reply) {
		if rep.outcome == answered {
			r.w.violate("a client put a key during a restore: %v", rep.result.Status)
		}
		then()
	}})
}

// check reads everything back.
func (r *restoring) check() {
	waiting := 1
	done := func() {
		if waiting--; waiting == 0 {
			r.w.stats.Restores++
			r.then()
		}
	}
	for i := range restoredKeys {
		waiting++
		key := fmt.Sprintf("restored/%d", i)
		r.read(key, func(rep reply) {
			want, exists := r.versions[key]
			if rep.found != exists || exists && (rep.item.Version != want || string(rep.item.Value) != fmt.Sprintf("value %d", i)) {
				r.w.violate("restored %s as %q with version %d, %t; want version %d", key, rep.item.Value, rep.item.Version, rep.found, want)
			}
			done()
		})
	}
	done()
}

func (r *restoring) read(key string, then func(reply)) {
	again := func() { r.w.after(requestTimeout, func() { r.read(key, then) }) }
	gateway := r.w.randomNode()
	if gateway == nil {
		again()
		return
	}
	r.w.send(gateway, &request{kind: readKey, group: r.w.ring.Partition([]byte(key)), key: []byte(key), done: func(rep reply) {
		if rep.outcome != answered {
			again()
			return
		}
		then(rep)
	}})
}
