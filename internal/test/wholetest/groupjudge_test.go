//go:build unix

package wholetest

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	never     = time.Duration(math.MaxInt64)
	uncounted = math.MaxInt64 // the losses of a rollback that has said that it cannot count them
)

// groupJudge knows what the programs were told, and holds each snapshot against that. Any goroutine may call its methods.
type groupJudge struct {
	*trace

	mu        sync.Mutex // guards what follows, and what that points to
	appends   map[string]*appendCall
	harmed    map[string]bool // the entries with a TTL, and those that a mistake has deleted
	accounts  map[shopGroup]*lossAccount
	snapshots []*shopSnapshot // in their order
}

type appendCall struct{ began, acknowledged time.Duration }

// lossAccount has the entries that a group may lack.
type lossAccount struct {
	skipped   map[string]bool // by an operator, or by a start from now
	excused   map[string]bool // a rollback has reported them
	rollbacks []*rollbackCall
	judged    *shopSnapshot // the last one in which the group was active and undamaged; nil before the first

	// A group that starts from now was created between these times.
	creationBegan, created time.Duration
	replayed               bool // a rollback to the start has begun, so the group may handle older entries too
}

// rollbackCall is a rollback that has shown its plan, and may write.
type rollbackCall struct {
	source   *groupView // nil for the start
	reported int64
	ended    time.Duration // none of its writes takes effect later
}

func newGroupJudge(tr *trace) *groupJudge {
	j := &groupJudge{trace: tr, appends: map[string]*appendCall{}, harmed: map[string]bool{}, accounts: map[shopGroup]*lossAccount{}}
	for _, g := range shopGroups {
		j.accounts[g] = &lossAccount{skipped: map[string]bool{}, excused: map[string]bool{}, creationBegan: never, created: never}
	}
	return j
}

// tell changes what the judge knows.
func (j *groupJudge) tell(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
}

// latest returns the last snapshot. Snapshots do not change.
func (j *groupJudge) latest() *shopSnapshot {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.snapshots[len(j.snapshots)-1]
}

// lastJudged returns the last snapshot in which the group was active and undamaged, nil if there is none.
func (j *groupJudge) lastJudged(g shopGroup) *shopSnapshot {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.accounts[g].judged
}

// knows reports whether a snapshot has shown the group as active, with a definition of the present release.
func (j *groupJudge) knows(g shopGroup) bool {
	s := j.lastJudged(g)
	return s != nil && s.groups[g].adopted()
}

// earlier draws a snapshot, often a recent one.
func (j *groupJudge) earlier(rng *rand.Rand) *shopSnapshot {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := len(j.snapshots)
	return j.snapshots[n-1-rng.IntN(min(n, pick(rng, 3, 10, 30, n)))]
}

// judge takes a snapshot that began after the previous one had ended.
func (j *groupJudge) judge(s *shopSnapshot) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := s.interpret(); err != nil {
		j.fail("%v", err)
		return
	}
	j.snapshots = append(j.snapshots, s)
	for key := range s.below(shopStray) {
		j.fail("a handler has written %s, which is outside its effects", shopStray+key)
	}
	for _, g := range shopGroups {
		v := s.groups[g]
		j.line("snapshot of %.4f: %s is %q, damaged %t, at %v, changed in %v",
			s.began.Seconds(), g, v.State, v.damaged, v.positions, v.changed)
		if !v.active() || v.damaged {
			continue
		}
		for _, check := range []func(*shopSnapshot, shopGroup) error{checkOnce, checkSums, checkChanged, j.checkStart, j.checkLosses} {
			if err := check(s, g); err != nil {
				j.fail("the group %s %v", g, err)
				return
			}
		}
		j.accounts[g].judged = s
		j.add(countJudged, 1)
	}
}

// checkOnce requires that only entries that the group has passed have taken effect, and none twice.
func checkOnce(s *shopSnapshot, g shopGroup) error {
	v := s.groups[g]
	for _, value := range slices.Sorted(maps.Keys(v.done)) {
		switch times := v.done[value]; {
		case times >= strayMark:
			return fmt.Errorf("has committed a call that wrote outside its effects, for %s", s.describe(value))
		case times != 1:
			return fmt.Errorf("has handled %s %d times", s.describe(value), times)
		case !v.passed[value]:
			return fmt.Errorf("has the effect of %s, but has not passed it", s.describe(value))
		}
	}
	return nil
}

// checkSums requires that the effects which a handler changes again and again agree with those that it writes once.
func checkSums(s *shopSnapshot, g shopGroup) error {
	for name, all := range s.journals {
		handled := int64(0)
		for _, value := range slices.Concat(all...) {
			handled += s.groups[g].done[value]
		}
		if sum := numberIn(s.items[g.sums()+name]); sum != handled {
			return fmt.Errorf("has the sum %d for %s, but has handled %d of its entries", sum, name, handled)
		}
	}
	return nil
}

// checkChanged requires that no journal with an id of its own stops as changed. Only the late group may have a position in a journal
// that retention has deleted during its creation.
func checkChanged(s *shopSnapshot, g shopGroup) error {
	for _, name := range s.groups[g].changed {
		id, _ := keyformat.JournalOf(s.items[shopJournals+name].ContentType)
		if g != lateGroup && (id != keyformat.AdoptedID || s.present(name) == nil) {
			return fmt.Errorf("has the position %s, which does not fit %s", s.items[g.positions()+name].Value, name)
		}
	}
	return nil
}

// checkStart requires that a group that starts from now handles no earlier entry. It excuses those that it may have passed.
func (j *groupJudge) checkStart(s *shopSnapshot, g shopGroup) error {
	a, v := j.accounts[g], s.groups[g]
	if g != lateGroup || a.replayed {
		return nil
	}
	for value, call := range j.appends {
		if call.acknowledged < a.creationBegan && v.done[value] > 0 {
			return fmt.Errorf("starts from now, but has handled the earlier %s", s.describe(value))
		}
		if a.judged == nil && call.began < a.created && (v.missed(value) || v.gone[value]) {
			a.skipped[value] = true
			j.add(countBeforeNow, 1)
		}
	}
	return nil
}

// checkLosses requires a report for each entry that the group has passed without its effect, and for each one that it needs and that
// retention has removed. A rollback reports only a number, so one that may have ended since the last check must cover them all.
func (j *groupJudge) checkLosses(s *shopSnapshot, g shopGroup) error {
	a, v := j.accounts[g], s.groups[g]
	var lost []string
	for _, value := range slices.Sorted(maps.Keys(j.appends)) {
		if (v.missed(value) || v.gone[value] && !j.harmed[value]) && !a.skipped[value] {
			lost = append(lost, value)
		}
	}
	fresh := slices.DeleteFunc(slices.Clone(lost), func(value string) bool { return a.excused[value] })
	explains := func(r *rollbackCall) bool {
		wereGone := !slices.ContainsFunc(fresh, func(value string) bool { return s.intact[value] })
		return r.ended >= a.judged.began && (r.reported == uncounted || wereGone && r.covers(lost))
	}
	switch {
	case len(fresh) == 0, slices.ContainsFunc(a.rollbacks, explains):
	case v.missed(fresh[0]):
		return fmt.Errorf("has passed %s without its effect, and no report covers its %d new losses", s.describe(fresh[0]), len(fresh))
	default:
		return fmt.Errorf("needs %s, which has been removed, and no report covers its %d new losses", s.describe(fresh[0]), len(fresh))
	}
	for _, value := range fresh {
		a.excused[value] = true
	}
	j.add(countReportedLosses, len(fresh))
	return nil
}

// covers reports whether the rollback has reported all these entries, except those that its source had lost already.
func (r *rollbackCall) covers(lost []string) bool {
	since := int64(0)
	for _, value := range lost {
		if r.source == nil || !r.source.missed(value) {
			since++
		}
	}
	return since <= r.reported
}

// describe says where the entry with a value was appended.
func (s *shopSnapshot) describe(value string) string {
	for name, all := range s.journals {
		for life, values := range all {
			if i := slices.Index(values, value); i >= 0 {
				return fmt.Sprintf("%s (entry %d of %s, life %d)", value, i+1, name, life+1)
			}
		}
	}
	return fmt.Sprintf("%s (of no journal)", value)
}
