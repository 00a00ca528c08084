//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// The first letter of an entry's value says what its handler does.
const (
	plainEntry  = "v"
	sloppyEntry = "s" // the first call of each worker writes outside the effects
	poisonEntry = "p" // every call does, so an operator must skip it
)

// strayMark is what a call that writes outside its effects adds to the entry's count.
const strayMark = 1000

// drawJournal returns a name. The higher ones get fewer entries, so retention can often delete them.
func (p *program) drawJournal() string {
	return fmt.Sprintf("{%d}", p.rng.IntN(1+p.rng.IntN(p.plan.journals)))
}

func (p *program) appendEntries() {
	for routine.Sleep(p.ctx, between(p.rng, 0, p.plan.appendPause)) {
		txn := client.NewTxn()
		var calls []*appendCall
		for range pick(p.rng, 1, 1, 1, 1, 2, 4) {
			calls = append(calls, p.addAppend(txn, p.drawJournal()))
		}
		if _, err := p.c.Transact(p.ctx, txn); p.succeeded("an append", err) {
			p.judge.tell(func() {
				for _, call := range calls {
					call.acknowledged = p.now()
				}
			})
		}
	}
}

// addAppend adds an entry with a new value to a transaction.
func (p *program) addAppend(txn *client.Txn, name string) *appendCall {
	kind, expires := plainEntry, name != lasting && p.chance(p.plan.expiring)
	if p.chance(p.plan.straying) {
		kind = pick(p.rng, sloppyEntry, sloppyEntry, poisonEntry)
	}
	var value string
	call := &appendCall{began: p.now(), acknowledged: never}
	p.judge.tell(func() {
		value = fmt.Sprint(kind, len(p.judge.appends)+1)
		p.judge.appends[value], p.judge.harmed[value] = call, expires
	})
	var opts []client.AppendOption
	if expires {
		opts = append(opts, client.TTL(between(p.rng, time.Millisecond, 8*time.Second)))
	}
	p.note("appends %s to %s; expires: %t", value, name, expires)
	txn.Append(shopJournals+name, []byte(value), opts...)
	txn.AppendJSON(shopLog+name, map[string]string{"value": value}, client.Include("number", shopJournals+name))
	return call
}

// settings returns what a worker with this prefix passes to Consume.
func (r *groupRun) settings(g shopGroup, prefix string) client.Group {
	group := client.Group{
		Journals: shopJournals[len(prefix):], Positions: g.positions()[len(prefix):], FromNow: g == lateGroup,
		Takeover: r.plan.takeover, MaxLag: groupMaxLag, OnProblem: func(p client.JournalProblem) { r.noteProblem(g, p) },
	}
	for _, effects := range g.effects() {
		group.Effects = append(group.Effects, effects[len(prefix):])
	}
	return group
}

func (r *groupRun) noteProblem(g shopGroup, p client.JournalProblem) {
	r.line("%s reports %s in %s: %s", g, p.Kind, p.Name, p.Reason)
	if strings.Contains(p.Reason, "outside Effects") {
		r.add(countStrayWrites, 1)
	}
}

// work is a worker of the present release.
func (p *program) work(g shopGroup) {
	if p.chance(0.1) { // as during a deployment
		routine.Sleep(p.ctx, between(p.rng, 0, 10*time.Second))
	}
	c, prefix := p.c, pick(p.rng, "", shopFolder)
	if prefix != "" {
		c = c.WithPrefix(prefix)
	}
	account := p.judge.accounts[g]
	p.judge.tell(func() { account.creationBegan = min(account.creationBegan, p.now()) })
	p.note("starts")
	strayed := map[string]bool{} // the judge's mutex guards it
	err := c.Consume(p.ctx, p.settings(g, prefix), func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
		value, times := string(e.Value), int64(1)
		p.judge.tell(func() {
			account.created = min(account.created, p.now())
			if strings.HasPrefix(value, poisonEntry) || strings.HasPrefix(value, sloppyEntry) && !strayed[value] {
				strayed[value], times = true, strayMark
			}
		})
		if times == strayMark {
			p.stray(tx, g, prefix, e.Name)
		}
		p.note("handles %s, entry %d of %s", value, e.Position.Number, e.Name)
		p.dawdle(e.Position.Number)
		tx.Add(g.done()[len(prefix):]+value, times) // it reads nothing, so only the position can fail its commit
		tx.Add(g.sums()[len(prefix):]+e.Name, 1)
		return nil
	})
	switch {
	case p.ctx.Err() != nil:
	case p.plan.upgrades && errors.Is(err, client.ErrUpgradePending):
		p.add(countTooEarly, 1)
	default:
		p.succeeded("a worker of "+string(g)+" has ended", err)
	}
}

// stray writes outside the group's effects.
func (p *program) stray(tx *client.Tx, g shopGroup, prefix, name string) {
	key := shopStray[len(prefix):] + name
	switch p.rng.IntN(5) {
	case 0:
		tx.Put(key, nil)
	case 1:
		tx.Add(key, 1)
	case 2:
		tx.Append(key, nil)
	case 3:
		tx.DeleteRange(client.Range{Prefix: key})
	default:
		tx.Put(g.positions()[len(prefix):]+"problems/"+lasting, nil)
	}
}

// dawdle makes some calls slow, and freezes the process in others, so that its journals are taken over. It prefers a journal's first
// entry, whose commit has no position to rely on.
func (p *program) dawdle(number int64) {
	d, freezes := between(p.rng, 0, pick(p.rng, time.Second, time.Second, 10*time.Second)), p.rng.IntN(2) == 0
	switch {
	case p.isStirred() && !p.stirsRequests.Load() && p.chance(0.9):
		d, freezes = p.intoRollback(), false
	case number == 1 && p.chance(0.1):
		d, freezes = between(p.rng, 5*time.Second, 20*time.Second), true
	case !p.chance(p.plan.stalling):
		return
	}
	if freezes {
		p.Pause(d)
	}
	p.add("groups: stalls of workers", 1)
	routine.Sleep(p.ctx, d)
}

// createLateGroup does what "ringkv group create --from now" does. A worker may be first, or continue after a crash.
func (p *program) createLateGroup() {
	if p.judge.latest().groups[lateGroup].active() {
		return
	}
	account := p.judge.accounts[lateGroup]
	p.judge.tell(func() { account.creationBegan = min(account.creationBegan, p.now()) })
	if p.succeeded("the creation of a group", p.c.CreateGroup(p.ctx, p.settings(lateGroup, "")), client.ErrConditionFailed) {
		p.judge.tell(func() { account.created = min(account.created, p.now()) })
	}
}
