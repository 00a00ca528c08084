//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/backup/liverestore"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/tier"
)

// mistakenPrefixes are what an operator deletes by mistake: all keys, journals, entries, a group, its positions, or its effects.
var mistakenPrefixes = []string{"", "j/", "j/", "j/{1}", "j/{2}/", "a/", "a/at/", "b/at/{", "b/done/"}

// mistakeHistory is one random case in which an operator follows "I deleted the wrong keys" in docs/disaster.md.
type mistakeHistory struct {
	groupHistory
	// quiet says that the backup has every entry of the case. No effect may then be lost either.
	quiet bool
}

// Two groups with two workers each consume journals that retention trims and deletes. After a backup, and some more of that, an operator
// deletes a prefix by mistake. No effect happens twice.
func TestGroupsThroughMistakenDeletes(t *testing.T) {
	tier.Long(t)
	rng := seed.Rand(t)
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: 4, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: 100 * time.Microsecond, fsync: time.Millisecond,
	}, func(w *world) {
		counts := map[string]int{}
		for i := 0; i < 80 && !w.failed(); i++ {
			h := &mistakeHistory{groupHistory{models: map[string]*journalModel{}, workers: map[string]func(){}}, i%2 == 0}
			h.journalHistory = journalHistory{world: w, c: w.nodes[0].admin, rng: rng, prefix: fmt.Sprintf("case%d/", i), counts: counts}
			h.app = h.c.WithPrefix(h.prefix)
			h.play()
		}
		t.Log(counts)
		for _, what := range []string{"deleted", "begun again", "trimmed", "by a node", "by the SDK", "refused", "not refused", "resumed"} {
			if counts[what] == 0 {
				w.fail("no case had this: %s", what)
			}
		}
	})
}

func (h *mistakeHistory) play() {
	defer h.stopWorkers()
	for _, name := range historyJournals {
		h.models[name] = &journalModel{}
	}
	h.setWorkers(true, historyGroups...)
	h.pass(time.Second)
	h.operate(25, true)
	h.save()
	h.operate(h.rng.IntN(12), !h.quiet)

	prefix := mistakenPrefixes[h.rng.IntN(len(mistakenPrefixes))]
	h.step("delete %q by mistake", prefix)
	h.deletePrefix(prefix)
	if h.rng.IntN(2) == 0 { // as after a deploy or a crash
		h.setWorkers(false, historyGroups...)
		h.setWorkers(true, historyGroups...)
	}
	h.pass(seed.N(h.rng, 5*time.Second))

	h.followTheManual(prefix)
	h.checkEffects()
}

// setWorkers starts or stops both workers of some groups.
func (h *mistakeHistory) setWorkers(running bool, groups ...string) {
	for _, group := range groups {
		for _, worker := range []string{group + "fast", group + "fast too"} {
			if (h.workers[worker] != nil) != running {
				h.toggle(worker)
			}
		}
	}
	if !running {
		h.pass(time.Second) // until "journal list" shows no worker
	}
}

// operate takes random steps of the service and its retention. A group whose workers are down gets a backlog.
func (h *mistakeHistory) operate(steps int, appends bool) {
	for range steps {
		name := historyJournals[h.rng.IntN(len(historyJournals))]
		switch n := h.rng.IntN(10); {
		case n < 4 && appends:
			h.append(name)
		case n < 6:
			h.setWorkers(h.rng.IntN(2) == 0 || !appends, historyGroups[h.rng.IntN(2)])
		case n < 8:
			h.trimWith(name, client.TrimOptions{Keep: 1, Positions: []string{"a/at/", "b/at/"}})
		default:
			h.delete(name)
		}
		h.pass(seed.N(h.rng, 200*time.Millisecond))
	}
}

func (h *mistakeHistory) deletePrefix(prefix string) {
	_, err := h.c.DeletePrefix(h.within(patience), h.prefix+prefix)
	h.must(err)
}

// followTheManual takes its numbered steps. The writers and the retention have stopped already. The operator first tries the prefix of
// the mistake, even if the manual asks for a wider one, and then does what the refusals say.
func (h *mistakeHistory) followTheManual(deleted string) {
	for _, group := range historyGroups {
		if strings.HasPrefix(group, deleted) || strings.HasPrefix(deleted, group) {
			h.rollBack(group)
		}
	}
	if strings.HasPrefix(deleted, "j/") && h.rng.IntN(3) > 0 && !h.restoreAsAdvised(strings.Replace(deleted, "}/", "}", 1)) {
		h.counts["narrow"]++
	} else {
		h.restoreAsAdvised("")
	}
	h.setWorkers(true, historyGroups...)
	for range 3 {
		h.pass(6 * time.Second)
		for _, group := range historyGroups {
			h.resumeStopped(group)
		}
	}
	h.pass(6 * time.Second)
}

// rollBack takes a group's positions and effects back to the backup.
func (h *mistakeHistory) rollBack(group string) {
	h.step("roll %s back", group)
	h.setWorkers(false, group)
	h.deletePrefix(group)
	h.send(h.backups[0], h.prefix+group, "by a node")
}

// restoreAsAdvised restores a prefix, and follows the advice of each refusal. It reports whether that has rolled a group back.
func (h *mistakeHistory) restoreAsAdvised(prefix string) (rolledBack bool) {
	for range 2*len(historyGroups) + 1 {
		way := []string{"by a node", "by the SDK"}[h.rng.IntN(2)]
		h.counts[way]++
		restarted, err := h.trySend(h.backups[0], h.prefix+prefix, way)
		h.step("restore %q %s: restarted %q, %v", prefix, way, restarted, err)
		if !errors.Is(err, client.ErrWouldRepeat) && !liverestore.IsRefusal(err) {
			h.must(err)
			h.counts["not refused"]++
			return rolledBack
		}
		h.counts["refused"]++
		rolledBack = h.followAdvice(err.Error()) || rolledBack
	}
	h.violated("the advice does not end the refusals")
	return rolledBack
}

func (h *mistakeHistory) followAdvice(refusal string) (rolledBack bool) {
	for _, group := range historyGroups {
		positions := strconv.Quote(h.prefix + group + "at/")
		switch {
		case strings.Contains(refusal, "Restore the prefix "+positions+" and the group's effects"):
			h.counts["advised to add positions"]++
			h.send(h.backups[0], h.prefix+group, "by a node")
		case strings.Contains(refusal, "delete the prefix "+positions+" and the effects"):
			h.counts["advised to roll back"]++
			h.rollBack(group)
			return true
		}
	}
	return false
}

// resumeStopped does what "journal resume" does. A position beyond the end of a journal moves to that end.
func (h *mistakeHistory) resumeStopped(group string) {
	entry := func(name string, number int64) client.Item {
		item, _ := h.app.Get(h.within(patience), client.EntryKey("j/"+name, number))
		return item
	}
	for j, err := range h.app.Journals(h.within(patience), h.group(group)) {
		if h.must(err); !j.NeedsOperator() || j.Position == nil || j.Last == 0 {
			continue
		}
		after := client.JournalPosition{Number: min(j.Position.Number, j.Last)}
		for after.Number < j.Last && entry(j.Name, after.Number+1).Version == 0 {
			after.Number++
		}
		if after.Version = entry(j.Name, after.Number).Version; after.Number == 0 {
			after = client.JournalStart()
		}
		err := h.app.Resume(h.within(patience), h.group(group), j, after)
		h.step("resume %s of %s, %s, after %v: %v", j.Name, group, j.Problem.Reason, after, err)
		if !errors.Is(err, client.ErrConditionFailed) {
			h.must(err)
			h.counts["resumed"]++
		}
	}
}

// checkEffects requires that no value was handled twice, and in a quiet case that each was handled.
func (h *mistakeHistory) checkEffects() {
	for _, group := range historyGroups {
		for name, m := range h.models {
			r, err := h.app.Transact(h.within(patience), client.NewTxn().Get(group+"done/"+name).Get(group+"count/"+name))
			h.must(err)
			got := strings.Fields(string(r.Results[0].Value))
			count, _ := strconv.Atoi(string(r.Results[1].Value))
			distinct := slices.Compact(slices.Sorted(slices.Values(got)))
			if count != len(got) || len(distinct) != len(got) || h.quiet && !slices.Equal(got, m.appended) {
				h.violated("group %s has counted %d entries of %s, and handled %v of %v", group, count, name, got, m.appended)
			}
		}
	}
}
