package txn_test

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// judge observes everything, and checks the invariants (PROTOCOL.md, section 9).
type judge struct {
	w       *world
	verdict string // the first violation, or empty
	clock   serial.Time
	history []*serial.Txn
	truth   map[command.TxnID]*truth
	effects map[[16]byte]map[command.TxnID]bool // by idempotency key
	answers map[[16]byte]string
	seen    map[string]int // number of events by name
}

// truth is what the groups did with a transaction, and what clients were told.
type truth struct {
	participants []ring.PartitionID
	token        *command.IdempotencyKey
	committed    map[command.Attempt]map[ring.PartitionID]command.Decision
	refused      map[command.Attempt]bool
	told         map[command.Decision]string // by whom
}

func newJudge(w *world) *judge {
	return &judge{
		w:       w,
		truth:   map[command.TxnID]*truth{},
		effects: map[[16]byte]map[command.TxnID]bool{},
		answers: map[[16]byte]string{},
		seen:    map[string]int{},
	}
}

func (j *judge) convict(what string) {
	if j.verdict == "" {
		j.verdict = what
		j.w.logf("VIOLATION %s", what)
	}
}

func (j *judge) tick() serial.Time {
	j.clock++
	return j.clock
}

func (j *judge) begin(ops []serial.Op) *serial.Txn {
	e := &serial.Txn{ID: serial.TxnID(len(j.history)), Invoked: j.tick(), Returned: serial.Never, Outcome: serial.Unknown, Ops: ops}
	j.history = append(j.history, e)
	return e
}

func (j *judge) end(e *serial.Txn, o serial.Outcome, ops []serial.Op) {
	e.Outcome, e.Returned, e.Ops = o, j.tick(), ops
}

func (j *judge) transaction(t command.TxnID, participants []ring.PartitionID, token *command.IdempotencyKey) {
	j.truth[t] = &truth{
		participants: participants,
		token:        token,
		committed:    map[command.Attempt]map[ring.PartitionID]command.Decision{},
		refused:      map[command.Attempt]bool{},
		told:         map[command.Decision]string{},
	}
}

// saw records a final state of a group. It checks I1: at most one attempt commits, with the same branch in all groups, and none
// that a group has refused.
func (j *judge) saw(g ring.PartitionID, t command.TxnID, a command.Attempt, s command.TxnState, d command.Decision) {
	tr := j.truth[t]
	switch s {
	case command.TxnNo:
		tr.refused[a] = true
	case command.TxnCommitted:
		if tr.committed[a] == nil {
			tr.committed[a] = map[ring.PartitionID]command.Decision{}
		}
		for other, od := range tr.committed[a] {
			if od != d {
				j.convict(fmt.Sprintf("I1: %v commits %s in %d and %s in %d", t, decisionString(d), g, decisionString(od), other))
			}
		}
		tr.committed[a][g] = d
		j.oneEffect(t, tr, d)
	}
	if len(tr.committed) > 1 || len(tr.committed[a]) > 0 && tr.refused[a] {
		j.convict(fmt.Sprintf("I1: %v attempt %d", t, a))
	}
	j.consistent(t, tr)
}

// oneEffect checks I5: an idempotency key has one effect.
func (j *judge) oneEffect(t command.TxnID, tr *truth, d command.Decision) {
	if tr.token == nil || d == command.DecideNothing {
		return
	}
	done := j.effects[tr.token.Hash]
	if done == nil {
		done = map[command.TxnID]bool{}
		j.effects[tr.token.Hash] = done
	}
	if done[t] = true; len(done) > 1 {
		j.convict(fmt.Sprintf("I5: %d effects of one token, the last %v", len(done), t))
	}
}

// replayed checks I5: all answers for an idempotency key are the same.
func (j *judge) replayed(o *operation, out *txn.Outcome) {
	if o.request.IdempotencyKey == nil {
		return
	}
	same := *out
	same.Replayed = false
	text := outcomeString(&same)
	if old := j.answers[o.request.IdempotencyKey.Hash]; old != "" && old != text {
		j.convict(fmt.Sprintf("I5: answers %q and %q", old, text))
	}
	j.answers[o.request.IdempotencyKey.Hash] = text
}

// told records an answer about a transaction.
func (j *judge) told(by string, t command.TxnID, d command.Decision) {
	j.w.logf("%s tells that %v is %s", by, t, decisionString(d))
	tr := j.truth[t]
	tr.told[d] = by
	j.consistent(t, tr)
}

// consistent checks that no answer contradicts a group (I3, I4).
func (j *judge) consistent(t command.TxnID, tr *truth) {
	if len(tr.told) > 1 {
		j.convict(fmt.Sprintf("I4: %v is told to be %v", t, tr.told))
	}
	for d, by := range tr.told {
		for _, groups := range tr.committed {
			for g, really := range groups {
				harmless := d == command.DecideAbort && really == command.DecideNothing
				if really != d && !harmless {
					j.convict(fmt.Sprintf("I4: %s tells that %v is %s, group %d has committed %s", by, t, decisionString(d), g, decisionString(really)))
				}
			}
		}
	}
}

// atRest checks I3, I6, I8, I12 and I13 after all recoveries have finished.
func (j *judge) atRest() {
	for t, tr := range j.truth {
		told := ""
		for d, by := range tr.told {
			if d.Commits() {
				told = by
			}
		}
		for _, groups := range tr.committed {
			told = "somebody"
			if len(groups) != len(tr.participants) {
				j.convict(fmt.Sprintf("I1: %v committed in %v of %v only", t, groups, tr.participants))
			}
		}
		if told != "" && len(tr.committed) == 0 {
			j.convict(fmt.Sprintf("I3: %s was told that %v is committed", told, t))
		}
	}
	for _, g := range j.w.groups {
		for t, r := range g.recs {
			if r.state == command.TxnYes {
				j.convict(fmt.Sprintf("I8: %v still holds locks in %d", t, g.id))
			}
		}
		if j.w.shadow != nil {
			if err := j.w.shadow.check(g); err != nil {
				j.convict(err.Error())
			}
		}
	}
	j.serial()
}

// serial checks I6 and I7: the history with the final state is strictly serializable.
func (j *judge) serial() {
	if j.verdict != "" {
		return
	}
	final := map[serial.Key][]serial.Value{}
	for _, key := range j.w.keys {
		final[serial.Key(key)] = listOf(j.w.keyGroup(key).items[key].value)
	}
	history := make([]serial.Txn, len(j.history))
	for i, e := range j.history {
		history[i] = *e
	}
	report, err := serial.CheckFinal(history, final)
	if err != nil {
		j.convict("history: " + err.Error())
		return
	}
	if len(report.Findings) > 0 {
		j.convict("I6: " + report.String())
	}
}

// forgotten checks I13 after all incarnations were removed: the groups have no records.
func (j *judge) forgotten() {
	for _, g := range j.w.groups {
		if len(g.recs) > 0 {
			j.convict(fmt.Sprintf("I13: %d records left in %d", len(g.recs), g.id))
		}
		keys := make([]string, 0, len(g.tokens))
		for _, token := range g.tokens {
			if token.answer == nil {
				keys = append(keys, token.by.String())
			}
		}
		slices.Sort(keys)
		if len(keys) > 0 {
			j.convict(fmt.Sprintf("I5: tokens of %v have no answer in %d", keys, g.id))
		}
	}
}
