//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/rollback"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

// lateWrite is how long after the end of a command its last write may still take effect.
const lateWrite = 30 * time.Second

// observe is the only one who takes snapshots, so they have an order.
func (p *program) observe() {
	for routine.Sleep(p.ctx, between(p.rng, 0, 2*time.Second)) {
		began := p.now()
		file, err := takeShopBackup(p.ctx, p.c)
		if err != nil {
			continue
		}
		if s, err := readShopSnapshot(file, began); err == nil {
			p.judge.judge(s)
		}
	}
}

// retain trims or deletes some journals. Half the time it names only one of the groups, as an old job would.
func (p *program) retain() {
	positions := pick(p.rng, nil, []string{groupA.positions()})
	keys := []string{shopJournals + p.drawJournal()}
	s := p.judge.latest()
	names := slices.Sorted(maps.Keys(s.journals))
	for _, i := range p.rng.Perm(len(names)) {
		if name := names[i]; s.isFinished(name) && len(keys) < 3 {
			keys = append(keys, shopJournals+name)
		}
	}
	var batch *client.JournalBatch
	if p.rng.IntN(2) == 0 {
		batch, _ = p.c.ReadJournalBatch(p.ctx, keys) // without one, each call reads for itself
	}
	for _, key := range keys {
		if key == shopJournals+lasting || p.rng.IntN(4) == 0 {
			done, err := p.c.Trim(p.ctx, key, client.TrimOptions{Keep: 1 + p.rng.Int64N(2), Positions: positions, Batch: batch})
			p.noteRetention("a trim of "+key, done, err)
			p.add(countTrimmed, int(done.Deleted))
			continue
		}
		done, err := p.c.DeleteJournal(p.ctx, key, client.DeleteJournalOptions{Positions: positions, Batch: batch})
		if p.noteRetention("a delete of "+key, done, err); done.Deleted {
			p.add(countDeletedJournals, 1)
		}
	}
}

func (p *program) noteRetention(what string, result any, err error) {
	if p.plan.upgrades && strings.Contains(fmt.Sprint(err), `"ringkv journal adopt"`) { // a counter of 0.9.0 whose entries have expired
		return
	}
	if p.succeeded(what, err, client.ErrConditionFailed, client.ErrJournalChanged) {
		p.note("%s: %+v", what, result)
	}
}

// restore restores or imports a prefix of an earlier snapshot in its place, in one of the ways.
func (p *program) restore() {
	s, g := p.judge.earlier(p.rng), pick(p.rng, shopGroups...)
	prefix := pick(p.rng, shopFolder, shopFolder, shopJournals, shopJournals+p.drawJournal(), string(g), g.positions(), g.done(), g.sums())
	if s.hasTwinIn(p.judge.latest()) {
		return
	}
	way, err := p.sendBackup(s, prefix, prefix)
	what := fmt.Sprintf("a restore of %s from %.4f %s", prefix, s.began.Seconds(), way)
	if p.plan.upgrades && strings.Contains(fmt.Sprint(err), "--effects") { // they are unknown until the group is adopted
		p.note("%s: %v", what, err)
		return
	}
	if p.succeeded(what, err, client.ErrRestoreIncomplete) || errors.Is(err, client.ErrRestoreIncomplete) {
		p.note("%s has ended", what)
		p.add(countRestores, 1)
	}
}

func (p *program) sendBackup(s *shopSnapshot, prefix, into string) (way string, _ error) {
	if p.rng.IntN(3) == 0 {
		return "by a node", errorOf(p.c.ImportBackup(p.ctx, bytes.NewReader(s.file), prefix, into))
	}
	o := restoreOptions{Prefix: prefix, Into: into, Overwrite: p.rng.IntN(2) == 0}
	o.Import = p.rng.IntN(2) == 0 && p.judge.knows(groupA) && p.judge.knows(groupB) // unknown effects do not stop an import
	return fmt.Sprintf("with %+v", o), restoreAsTheCommand(p.ctx, p.c, s.file, o)
}

// rollBack returns a group to a snapshot or to its start. It prefers a group that another rollback has left, or is still working on.
func (p *program) rollBack() {
	now, g := p.judge.latest(), pick(p.rng, shopGroups...)
	for _, other := range shopGroups {
		if v := now.groups[other]; v.adopted() && (!v.active() || v.damaged) && p.rng.IntN(2) == 0 {
			g = other
		}
	}
	p.rollBackSomewhere(g)
}

// rollBackSomewhere tries another snapshot after one in which the group was not active.
func (p *program) rollBackSomewhere(g shopGroup) {
	source := p.judge.earlier(p.rng)
	for tries := 0; tries < 3 && p.judge.knows(g) && !source.groups[g].active(); tries++ {
		if p.rollBackTo(g, source, true) == nil {
			p.fail("a mistake was not refused: a rollback of %s to a point at which it was %q", g, source.groups[g].State)
		}
		source = p.judge.earlier(p.rng)
	}
	if p.rng.IntN(12) == 0 {
		source = nil
	}
	if p.judge.knows(g) && (source == nil || !source.groups[g].damaged) {
		_ = p.rollBackTo(g, source, p.rng.IntN(2) == 0)
	}
}

// rollBackTo does what "ringkv group rollback" does. A nil source is the group's start.
func (p *program) rollBackTo(g shopGroup, source *shopSnapshot, acceptLoss bool) error {
	request := rollback.Request{Positions: g.positions(), AcceptLoss: acceptLoss}
	call, what := &rollbackCall{ended: never}, fmt.Sprintf("a rollback of %s to its start", g)
	if source != nil {
		request.Source = &rollback.Source{Prefix: shopRoot, Items: func(yield func(client.Item, error) bool) {
			archive.Items(bytes.NewReader(source.file), "", "")(yield)
		}}
		call.source, what = source.groups[g], fmt.Sprintf("a rollback of %s to %.4f", g, source.began.Seconds())
	}
	plan, err := rollback.Prepare(p.ctx, p.c, request)
	if !p.succeeded(what, err) {
		return err
	}
	p.note("%s begins: %+v", what, plan.Count)
	call.reported = plan.Count.Lost
	if plan.Count.Uncounted {
		call.reported = uncounted
	}
	if !acceptLoss {
		call.reported = 0
	}
	account := p.judge.accounts[g]
	p.judge.tell(func() {
		account.rollbacks, account.replayed = append(account.rollbacks, call), account.replayed || source == nil
	})
	if p.chance(0.7) {
		p.stirWorkers()
	}
	for _, rival := range p.rivals {
		select {
		case rival <- g:
		default:
		}
	}
	began := p.now()
	count, err := plan.Run(p.ctx)
	p.judge.tell(func() {
		call.ended = p.now()
		if err != nil {
			call.ended += lateWrite
		}
	})
	_, refused := errors.AsType[*rollback.RefusedError](err)
	switch {
	case p.succeeded(what, err):
		p.note("%s has ended: %+v", what, count)
		p.add(countRollbacks, 1)
		p.rollbackTook.Store(int64(p.now() - began))
	case errors.Is(err, rollback.ErrOverridden):
		p.add(countOverridden, 1)
	case refused:
		p.add("groups: rollbacks that have turned back", 1)
	default:
		p.add(countInterrupted, 1)
	}
	return err
}

// rival returns a program that waits until a rollback begins, and then acts beside it with some probability.
func (r *groupRun) rival(share float64, act func(*program, shopGroup)) func(*program) {
	began := make(chan shopGroup)
	r.rivals = append(r.rivals, began)
	return func(p *program) {
		select {
		case g := <-began:
			if p.chance(share) && routine.Sleep(p.ctx, between(p.rng, 0, p.role.delay)) {
				act(p, g)
			}
		case <-p.ctx.Done():
		}
	}
}

// stirWorkers starts turns whose requests leave late, or whose calls are slow, so that they last into the rollback that follows.
func (p *program) stirWorkers() {
	txn := client.NewTxn()
	for range 3 { // the second journal is mostly a new one, in which no group has a position
		p.addAppend(txn, p.drawJournal())
		p.addAppend(txn, fmt.Sprintf("{%d}", p.plan.journals+p.rng.IntN(1000)))
	}
	p.stirsRequests.Store(p.rng.IntN(2) == 0)
	p.stirredUntil.Store(int64(p.now() + 2*time.Second))
	p.succeeded("an append", errorOf(p.c.Transact(p.ctx, txn)))
	routine.Sleep(p.ctx, between(p.rng, 0, 500*time.Millisecond))
}

// intoRollback draws a time that ends during the rollback that is beginning, if that takes as long as the last one.
func (p *program) intoRollback() time.Duration {
	return between(p.rng, 0, max(time.Duration(p.rollbackTook.Load()), 2*time.Second))
}

func (p *program) isStirred() bool {
	return p.role.stirrable && p.now() < time.Duration(p.stirredUntil.Load())
}

// skipStopped does what "ringkv group skip" does, in each journal of a group that has stopped at missing entries, or fails for ever.
func (p *program) skipStopped(g shopGroup) {
	if !p.judge.knows(g) {
		return
	}
	group := p.settings(g, "")
	for journal, err := range p.c.Journals(p.ctx, group) {
		if !p.succeeded("a list of journals", err) {
			return
		}
		if journal.Problem == nil || journal.Problem.Kind == client.ProblemChanged {
			continue
		}
		position := journal.Last - journal.Backlog()
		skipped, err := p.obstacles(journal.Name, position)
		skipped = skipped[:min(int64(len(skipped)), journal.Backlog())] // the others are newer than the status
		if err != nil || len(skipped) == 0 {
			continue
		}
		p.judge.tell(func() {
			for _, value := range skipped {
				p.judge.accounts[g].skipped[value] = true
			}
		})
		err = p.c.Resume(p.ctx, group, journal, client.JournalPosition{Number: position + int64(len(skipped))})
		if what := fmt.Sprintf("a skip of %v in %s of %s", skipped, journal.Name, g); p.succeeded(what, err, client.ErrConditionFailed) {
			p.note("%s", what)
			p.add(countSkipped, len(skipped))
		}
	}
}

// obstacles returns the values right after a position whose entries are gone, or cannot be handled.
func (p *program) obstacles(name string, position int64) (values []string, _ error) {
	key := shopJournals + name
	read := client.NewTxn().List(client.Range{Prefix: shopLog + name + "/"}, api.MaxListLimit)
	r, err := p.c.Transact(p.ctx, read.List(client.Range{Prefix: key + "/0"}, api.MaxListLimit))
	if err != nil {
		return nil, err
	}
	var all lives
	for _, item := range r.Results[0].Items {
		if err := all.add(item.Value); err != nil {
			return nil, err
		}
	}
	for _, value := range all.last()[min(int(position), len(all.last())):] {
		exists := slices.ContainsFunc(r.Results[1].Items, func(item client.Item) bool { return string(item.Value) == value })
		if exists && !strings.HasPrefix(value, poisonEntry) {
			break
		}
		values = append(values, value)
	}
	return values, nil
}

// repair does what the warnings of health advise.
func (p *program) repair() {
	s := p.judge.latest()
	if s.has(nestedJournal) {
		p.succeeded("a delete of the nested journal", errorOf(p.c.DeleteJournal(p.ctx, nestedJournal, client.DeleteJournalOptions{})))
	}
	for _, g := range shopGroups {
		v := s.groups[g]
		if v.damaged || v.State == keyformat.RollingBack {
			_ = p.rollBackTo(g, p.judge.lastJudged(g), true) // the next start tries again
			continue
		}
		p.skipStopped(g)
		for _, name := range v.changed {
			p.settleChanged(s, g, name)
		}
	}
	routine.Sleep(p.ctx, 3*time.Second) // until a snapshot shows the repairs
}

// settleChanged lets a changed journal continue after the last entry that has taken effect.
func (p *program) settleChanged(s *shopSnapshot, g shopGroup, name string) {
	p.add("groups: changed journals", 1)
	values := s.present(name)
	if values == nil {
		_, err := p.c.DeleteJournal(p.ctx, shopJournals+name, client.DeleteJournalOptions{})
		p.succeeded("a delete of positions", err, client.ErrConditionFailed)
		return
	}
	handled := len(values)
	for handled > 0 && s.groups[g].done[values[handled-1]] == 0 {
		handled--
	}
	p.judge.tell(func() {
		for i, value := range values {
			// A rollback counts no losses in a journal that it stops as changed. The group reports them when it stops as trimmed.
			if i < handled || !s.has(client.EntryKey(shopJournals+name, int64(i+1))) {
				p.judge.accounts[g].skipped[value] = true
			}
		}
	})
	group := p.settings(g, "")
	journal, err := p.c.JournalStatus(p.ctx, group, name)
	if err == nil && journal.Problem != nil && journal.Problem.Kind == client.ProblemChanged {
		err := p.c.Resume(p.ctx, group, journal, client.JournalPosition{Number: int64(handled)})
		p.succeeded("a skip with --to", err, client.ErrConditionFailed)
	}
}
