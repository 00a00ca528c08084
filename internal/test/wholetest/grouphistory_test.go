//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var (
	historyGroups   = []string{"a/", "b/"}
	historyJournals = []string{"{1}", "{2}", "{3}", "{4}", "{5}"}
)

// journalModel is what must have become of one journal.
type journalModel struct {
	appended []string        // the values of its entries, through all its lives
	live     []string        // those since it last began at entry 1
	skipped  map[string]bool // group + value, for each entry that an operator has passed over
	life     int             // changes when its numbers are used again
}

func (m journalModel) clone() journalModel {
	return journalModel{slices.Clone(m.appended), slices.Clone(m.live), maps.Clone(m.skipped), m.life}
}

// groupHistory is one random case: two groups that consume the journals below "j/". Each keeps the values that it has handled in
// "done/NAME", and their number in "count/NAME", which looks like a counter to a restore.
type groupHistory struct {
	journalHistory
	app     *client.Client // with the case's prefix
	models  map[string]*journalModel
	saved   []map[string]journalModel // at each backup
	workers map[string]func()         // stops each that runs, by its group and speed
	running sync.WaitGroup
}

// Two groups consume journals that are appended to, trimmed, deleted, and restored together with their positions and effects. Fast workers
// come and go beside very slow ones, so calls outlive their journals.
func TestGroupsThroughDeletesAndRestores(t *testing.T) {
	tier.Long(t)
	needed := []string{"deleted", "begun again", "trimmed", "by a node", "by the SDK", "overwriting", "resumed", "skipped"}
	playGroupHistories(t, 10, needed, func(h *groupHistory, _ int) { h.play() })
}

// playGroupHistories plays random cases on one node, each below its own prefix. It fails unless each needed event occurs in some case.
func playGroupHistories(t *testing.T, cases int, needed []string, play func(h *groupHistory, i int)) {
	rng := seed.Rand(t)
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: 4, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: 100 * time.Microsecond, fsync: time.Millisecond,
	}, func(w *world) {
		counts := map[string]int{}
		for i := 0; i < cases && !w.failed(); i++ {
			h := &groupHistory{models: map[string]*journalModel{}, workers: map[string]func(){}}
			h.journalHistory = journalHistory{world: w, c: w.nodes[0].admin, rng: rng, prefix: fmt.Sprintf("case%d/", i), counts: counts}
			h.app = h.c.WithPrefix(h.prefix)
			play(h, i)
		}
		t.Log(counts)
		for _, what := range needed {
			if counts[what] == 0 {
				w.fail("no case had this: %s", what)
			}
		}
	})
}

func (h *groupHistory) play() {
	defer h.stopWorkers()
	for _, name := range historyJournals {
		h.models[name] = &journalModel{skipped: map[string]bool{}}
	}
	h.startWorkers("slow")
	for step := 0; step < 100 && !h.failed(); step++ {
		name := historyJournals[h.rng.IntN(len(historyJournals))]
		switch n := h.rng.IntN(40); {
		case n < 12:
			h.append(name)
		case n < 20:
			h.toggle(historyGroups[h.rng.IntN(2)] + []string{"fast", "fast too"}[h.rng.IntN(2)])
		case n < 23:
			h.trim(name)
		case n < 31:
			for _, name := range historyJournals {
				h.delete(name)
			}
		case n < 35:
			h.resumeAll()
		case n < 38 || len(h.backups) == 0:
			h.save()
		default:
			h.restore()
		}
		h.pass(seed.N(h.rng, time.Second))
		h.check(func(string, string) {})
	}
	h.stopWorkers()
	h.startWorkers("fast")
	h.pass(20 * time.Second)
	for range 1 + len(h.backups) { // each backup that was restored into a trimmed journal may have left a gap, at which a group stops again
		h.check(h.wantStopped)
		h.resumeAll()
		h.pass(20 * time.Second)
	}
	h.check(func(group, name string) { h.violated("group %s is behind in %s after its resumes", group, name) })
}

func (h *groupHistory) group(name string) client.Group {
	return client.Group{Journals: "j/", Positions: name + "at/", OnProblem: func(client.JournalProblem) {}}
}

func (h *groupHistory) startWorkers(speed string) {
	for _, group := range historyGroups {
		h.toggle(group + speed)
	}
}

func (h *groupHistory) stopWorkers() {
	for _, worker := range slices.Sorted(maps.Keys(h.workers)) {
		h.toggle(worker)
	}
	h.running.Wait()
}

// toggle starts or stops a worker.
func (h *groupHistory) toggle(worker string) {
	h.step("toggle the worker %s", worker)
	if stop := h.workers[worker]; stop != nil {
		delete(h.workers, worker)
		stop()
		return
	}
	ctx, stop := context.WithCancel(h.t.Context())
	h.workers[worker] = stop
	group, speed := worker[:2], worker[2:]
	h.running.Go(func() {
		err := h.app.Consume(ctx, h.group(group), func(callCtx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if speed == "slow" && h.rng.IntN(3) == 0 {
				select { // it ignores that a worker may cancel a call
				case <-time.After(seed.N(h.rng, []time.Duration{10 * time.Second, 70 * time.Second}[h.rng.IntN(2)])):
				case <-ctx.Done():
				}
			}
			done, err := tx.Get(callCtx, group+"done/"+e.Name)
			tx.Put(group+"done/"+e.Name, fmt.Appendf(done, " %s", e.Value))
			tx.Add(group+"count/"+e.Name, 1)
			return err
		})
		if !errors.Is(err, context.Canceled) {
			h.violated("the worker %s has ended: %v", worker, err)
		}
	})
}

func (h *groupHistory) append(name string) {
	m, txn := h.models[name], client.NewTxn()
	if len(m.live) == 0 && len(m.appended) > 0 {
		h.counts["begun again"]++
	}
	for range 1 + h.rng.IntN(3) {
		h.appends++
		value := "v" + strconv.Itoa(h.appends)
		m.appended, m.live = append(m.appended, value), append(m.live, value)
		txn.Append("j/"+name, []byte(value))
	}
	h.step("append to %s: %v", name, m.live)
	_, err := h.app.Transact(h.within(patience), txn)
	h.must(err)
}

// trim forgets the groups half of the time.
func (h *groupHistory) trim(name string) {
	opts := client.TrimOptions{Keep: 1, NoConsumers: h.rng.IntN(2) == 0}
	if !opts.NoConsumers {
		opts.Positions = []string{"a/at/", "b/at/"}
	}
	h.trimWith(name, opts)
}

func (h *groupHistory) trimWith(name string, opts client.TrimOptions) {
	result, err := h.app.Trim(h.within(patience), "j/"+name, opts)
	h.step("trim %s with %+v: %+v, %v", name, opts.Positions, result, err)
	h.counts["trimmed"] += int(result.Deleted)
	if !errors.Is(err, client.ErrNotFound) && !errors.Is(err, client.ErrJournalChanged) {
		h.must(err)
	}
}

func (h *groupHistory) delete(name string) {
	result, err := h.app.DeleteJournal(h.within(patience), "j/"+name, client.DeleteJournalOptions{Positions: []string{"a/at/", "b/at/"}})
	if !errors.Is(err, client.ErrJournalChanged) {
		h.must(err)
	}
	if result.Deleted {
		h.step("delete %s", name)
		h.counts["deleted"]++
		h.appends++
		h.models[name].live, h.models[name].life = nil, h.appends
	}
}

func (h *groupHistory) save() {
	h.step("backup %d", len(h.backups))
	models := map[string]journalModel{}
	for name, m := range h.models {
		models[name] = m.clone()
	}
	h.backups, h.saved = append(h.backups, h.backup()), append(h.saved, models)
}

// keysOf returns the keys that the groups have for a journal.
func keysOf(name string) (keys []string) {
	for _, group := range historyGroups {
		for _, folder := range []string{"at/", "at/problems/", "done/", "count/"} {
			keys = append(keys, group+folder+name)
		}
	}
	return keys
}

// restore brings a backup back. Beside running workers all data is lost first. With overwriting, the workers stop, and a journal that still
// has the backup's history stays. Overwriting deletes nothing, so the operator deletes the groups' keys that the backup lacks.
func (h *groupHistory) restore() {
	n, way := h.rng.IntN(len(h.backups)), []string{"by a node", "by the SDK", "overwriting"}[h.rng.IntN(3)]
	h.step("restore backup %d %s", n, way)
	h.counts[way]++
	if way == "overwriting" {
		h.stopWorkers()
		defer h.startWorkers("slow")
	}
	_, err := h.app.Transact(h.within(patience), client.NewTxn().Delete("a/at/group/journals").Delete("b/at/group/journals"))
	h.must(err)
	inBackup := map[string]bool{}
	for item, err := range archive.Items(bytes.NewReader(h.backups[n]), h.prefix, h.prefix) {
		h.must(err)
		inBackup[strings.TrimPrefix(item.Key, h.prefix)] = true
	}
	for _, name := range historyJournals {
		m, saved, loss := h.models[name], h.saved[n][name].clone(), client.NewTxn()
		stays := way == "overwriting" && m.life == saved.life
		for _, key := range keysOf(name) {
			if !stays || !inBackup[key] {
				loss.Delete(key)
			}
		}
		m.skipped = saved.skipped
		if !stays {
			loss.DeleteRange(client.Range{Prefix: "j/" + name})
			h.appends++
			m.appended, m.live, m.life = saved.appended, saved.live, h.appends
		}
		_, err := h.app.Transact(h.within(patience), loss.IfAbsent("never"))
		h.must(err)
	}
	if restarted := h.send(h.backups[n], h.prefix, way); len(restarted) > 0 {
		h.violated("the restore has named %q", restarted)
	}
}

// resumeAll does what "journal resume" does: it accepts the entry at the position, and passes over those that are gone.
func (h *groupHistory) resumeAll() {
	for _, group := range historyGroups {
		for j, err := range h.app.Journals(h.within(patience), h.group(group)) {
			if h.must(err); err == nil && j.NeedsOperator() {
				h.resume(group, j)
			}
		}
	}
}

// acceptedPosition returns the position after entry from, or after the entries that follow it and are gone.
func (h *groupHistory) acceptedPosition(j client.JournalStatus, from int64) client.JournalPosition {
	entry := func(number int64) client.Item {
		item, _ := h.app.Get(h.within(patience), client.EntryKey("j/"+j.Name, number))
		return item
	}
	number := from
	for number < j.Last && entry(number+1).Version == 0 {
		number++
	}
	if number == 0 {
		return client.JournalStart()
	}
	return client.JournalPosition{Number: number, Version: entry(number).Version}
}

func (h *groupHistory) resume(group string, j client.JournalStatus) {
	after := h.acceptedPosition(j, j.Position.Number)
	err := h.app.Resume(h.within(patience), h.group(group), j, after)
	h.step("resume %s of %s, %s, after %v: %v", j.Name, group, j.Problem.Reason, after, err)
	if errors.Is(err, client.ErrConditionFailed) {
		return
	}
	h.must(err)
	h.counts["resumed"]++
	for _, value := range h.models[j.Name].live[j.Position.Number:after.Number] {
		h.models[j.Name].skipped[group+value] = true
		h.counts["skipped"]++
	}
}

// check requires that each group has handled the first entries of each journal, once and in order. It calls behind if those are not all.
func (h *groupHistory) check(behind func(group, name string)) {
	for _, group := range historyGroups {
		for name, m := range h.models {
			r, err := h.app.Transact(h.within(patience), client.NewTxn().Get(group+"done/"+name).Get(group+"count/"+name))
			if h.must(err); err != nil {
				return
			}
			got := strings.Fields(string(r.Results[0].Value))
			count, _ := strconv.Atoi(string(r.Results[1].Value))
			want := slices.DeleteFunc(slices.Clone(m.appended), func(value string) bool { return m.skipped[group+value] })
			if count != len(got) || len(got) > len(want) || !slices.Equal(got, want[:len(got)]) {
				h.violated("group %s has counted %d entries of %s, and handled %v; want %v", group, count, name, got, want)
			}
			if len(got) < len(want) {
				behind(group, name)
			}
		}
	}
}

func (h *groupHistory) wantStopped(group, name string) {
	j, err := h.app.JournalStatus(h.within(patience), h.group(group), name)
	if err != nil || j.Problem == nil || !j.Problem.Stopped() || j.Problem.Reason == "" {
		h.violated("group %s neither handles %s nor has stopped there: %+v, %v", group, name, j, err)
	}
}
