//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// mistakenPrefixes are what an operator deletes by mistake: all keys, journals, entries, a group, its positions, or its effects.
var mistakenPrefixes = []string{"", "j/", "j/", "j/{1}", "j/{2}/", "a/", "a/at/", "b/at/{", "b/done/"}

// mistakeHistory is one random case in which an operator follows docs/restore-journals.md or docs/roll-back-a-group.md.
type mistakeHistory struct {
	*groupHistory
	// quiet says that the backup has every entry of the case. No effect may then be lost either.
	quiet bool

	mistake         string          // the deleted prefix
	deletedJournals []string        // the names of those that the mistake has touched
	rolledBack      map[string]bool // by group
	named           []string        // the keys of the journals that have started again, as the restores report them
}

// Two groups with two workers each consume journals that retention trims and deletes. After a backup, and some more of that, an operator
// deletes a prefix by mistake. No effect happens twice, and none is lost unless the manual has said so.
func TestGroupsThroughMistakenDeletes(t *testing.T) {
	tier.Long(t)
	needed := []string{"deleted", "begun again", "trimmed", "by a node", "by the SDK", "refused", "not refused", "resumed", "from its start"}
	playGroupHistories(t, 120, needed, func(groups *groupHistory, i int) {
		h := &mistakeHistory{groupHistory: groups, quiet: i%3 == 0, rolledBack: map[string]bool{}}
		h.play()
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
	h.operate(h.rng.IntN(25), !h.quiet)

	before := h.values()
	h.mistake = mistakenPrefixes[h.rng.IntN(len(mistakenPrefixes))]
	h.step("delete %q by mistake", h.mistake)
	h.deletePrefix(h.mistake)
	left := h.values()
	for _, name := range historyJournals {
		if len(left["j/"+name]) < len(before["j/"+name]) {
			h.deletedJournals = append(h.deletedJournals, name)
		}
	}
	if h.rng.IntN(2) == 0 { // as after a deploy or a crash
		h.setWorkers(false, historyGroups...)
		h.setWorkers(true, historyGroups...)
	}
	h.pass(seed.N(h.rng, 5*time.Second))

	h.followTheManual()
	h.checkEffects(before, left)
}

// values returns the words of the case's keys, by their names. Those of the entries of a journal are under its name.
func (h *mistakeHistory) values() map[string][]string { return h.valuesIn(h.backup()) }

func (h *mistakeHistory) valuesIn(backup []byte) map[string][]string {
	values := map[string][]string{}
	for item, err := range archive.Items(bytes.NewReader(backup), h.prefix, h.prefix) {
		h.must(err)
		key, _, isEntry := strings.Cut(strings.TrimPrefix(item.Key, h.prefix), "/000")
		if isEntry || !strings.HasPrefix(key, "j/") {
			values[key] = append(values[key], strings.Fields(string(item.Value))...)
		}
	}
	return values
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
			if appends && h.rng.IntN(2) == 0 { // it may start again
				h.append(name)
			}
		}
		h.pass(seed.N(h.rng, 200*time.Millisecond))
	}
}

func (h *mistakeHistory) deletePrefix(prefix string) {
	_, err := h.c.DeletePrefix(h.within(patience), h.prefix+prefix)
	h.must(err)
}

// followTheManual takes its numbered steps. The writers and the retention have stopped already.
func (h *mistakeHistory) followTheManual() {
	for _, group := range historyGroups {
		if strings.HasPrefix(group, h.mistake) || strings.HasPrefix(h.mistake, group) {
			h.rollBack(group)
		}
	}
	switch {
	case len(h.rolledBack) == len(historyGroups):
		h.restoreAsAdvised("")
	case h.mistake == "j/{2}/" && h.wasRetired("{2}"): // the manual leaves it out: its counter can hide that it has started again
	case len(h.rolledBack) == 0 && h.rng.IntN(2) == 0:
		h.restoreAsAdvised(strings.Replace(h.mistake, "}/", "}", 1))
	default:
		h.restoreAsAdvised("j/")
	}
	for _, group := range historyGroups {
		for _, key := range h.named {
			if h.rolledBack[group] {
				h.resumeFromStart(group, strings.TrimPrefix(key, h.prefix+"j/"))
			}
		}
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

// wasRetired reports whether "journal delete" has removed a journal since the backup.
func (h *mistakeHistory) wasRetired(name string) bool {
	return h.models[name].life != h.saved[0][name].life
}

// rollBack takes a group's positions and effects back to the backup.
func (h *mistakeHistory) rollBack(group string) {
	h.step("roll %s back", group)
	h.rolledBack[group] = true
	h.setWorkers(false, group)
	h.deletePrefix(group)
	h.send(h.backups[0], h.prefix+group, "by a node")
}

var (
	refusedGroup  = regexp.MustCompile(`the consumer group "case\d+/(./)at/"`)
	advisedPrefix = regexp.MustCompile(`Restore the prefix "case\d+/(\S+)" first`)
)

// restoreAsAdvised restores a prefix, and follows the advice of each refusal.
func (h *mistakeHistory) restoreAsAdvised(prefix string) {
	for range 2*len(historyGroups) + 1 {
		way := []string{"by a node", "by the SDK"}[h.rng.IntN(2)]
		h.counts[way]++
		restarted, err := h.trySend(h.backups[0], h.prefix+prefix, way)
		h.step("restore %q %s: restarted %q, %v", prefix, way, restarted, err)
		if !errors.Is(err, client.ErrWouldRepeat) && !liverestore.IsRefusal(err) {
			h.must(err)
			h.counts["not refused"]++
			h.named = append(h.named, restarted...)
			return
		}
		h.counts["refused"]++
		if again := h.followAdvice(prefix, err.Error()); !again {
			return
		}
	}
	h.violated("the advice does not end the refusals")
}

// followAdvice takes the first advice of a refusal that applies. It reports whether the same restore must run again.
func (h *mistakeHistory) followAdvice(prefix, refusal string) (again bool) {
	byKey := strings.HasPrefix(h.mistake, "j/") && strings.Contains(refusal, restoreByKey)
	name := strings.TrimPrefix(prefix, "j/")
	switch positions := advisedPrefix.FindStringSubmatch(refusal); {
	case positions != nil:
		h.counts["advised to add positions"]++
		h.restoreAsAdvised(positions[1])
		return true
	case byKey && h.models[name] == nil:
		h.counts["advised to restore by keys"]++
		for _, name := range h.deletedJournals {
			h.restoreAsAdvised("j/" + name)
		}
	case byKey && !h.wasRetired(name) && strings.Contains(refusal, "--allow-repeats is safe"):
		h.counts["advised to allow repeats"]++
		opts := client.ImportBackupOptions{Prefix: h.prefix + prefix, AllowRepeats: true}
		_, err := h.c.ImportBackupWith(h.within(patience), bytes.NewReader(h.backups[0]), opts)
		h.must(err)
	case !byKey:
		h.counts["advised to roll back"]++
		h.rollBack(refusedGroup.FindStringSubmatch(refusal)[1])
		return true
	}
	return false
}

// resumeFromStart does what "journal resume --after 0" does.
func (h *mistakeHistory) resumeFromStart(group, name string) {
	h.step("resume %s of %s from its start", name, group)
	h.counts["from its start"]++
	j, err := h.app.JournalStatus(h.within(patience), h.group(group), name)
	h.must(err)
	h.must(h.app.Resume(h.within(patience), h.group(group), j, client.JournalStart()))
}

// resumeStopped does what "journal resume" does. A position beyond the end of a journal moves to that end.
func (h *mistakeHistory) resumeStopped(group string) {
	for j, err := range h.app.Journals(h.within(patience), h.group(group)) {
		h.must(err)
		if !j.NeedsOperator() || j.Position == nil || j.Last == 0 {
			continue
		}
		if j.Problem.Kind == client.ProblemChanged && slices.Contains(h.named, h.prefix+"j/"+j.Name) {
			h.resumeFromStart(group, j.Name)
			continue
		}
		after := h.acceptedPosition(j, min(j.Position.Number, j.Last))
		err := h.app.Resume(h.within(patience), h.group(group), j, after)
		h.step("resume %s of %s, %s, after %v: %v", j.Name, group, j.Problem.Reason, after, err)
		if !errors.Is(err, client.ErrConditionFailed) {
			h.must(err)
			h.counts["resumed"]++
		}
	}
}

// promised returns the values of a journal whose effects the manual promises to a group. before has the values just before the mistake,
// and left those after it.
func (h *mistakeHistory) promised(group, name string, before, left map[string][]string) []string {
	saved, effects := h.saved[0][name].appended, group+"done/"+name
	switch {
	case !h.rolledBack[group] || strings.HasPrefix(h.mistake, "j/"): // a delete of journals needs no rollback
		return slices.Concat(left["j/"+name], saved, before[effects])
	case slices.Contains(h.named, h.prefix+"j/"+name): // the backup's entries do not return
		return slices.Concat(left["j/"+name], h.valuesIn(h.backups[0])[effects])
	}
	return slices.Concat(left["j/"+name], saved)
}

// checkEffects requires that no value was handled twice, that each promised one was handled, and in a quiet case that the order is right.
func (h *mistakeHistory) checkEffects(before, left map[string][]string) {
	after := h.values()
	for _, group := range historyGroups {
		for name, m := range h.models {
			got := after[group+"done/"+name]
			count, _ := strconv.Atoi(strings.Join(after[group+"count/"+name], ""))
			distinct := slices.Compact(slices.Sorted(slices.Values(got)))
			if count != len(got) || len(distinct) != len(got) || h.quiet && !slices.Equal(got, m.appended) {
				h.violated("group %s has counted %d entries of %s, and handled %v of %v", group, count, name, got, m.appended)
			}
			for _, value := range h.promised(group, name, before, left) {
				if !slices.Contains(got, value) {
					h.violated("group %s has lost the effect of %s in %s: it has handled %v of %v", group, value, name, got, m.appended)
				}
			}
		}
	}
}
