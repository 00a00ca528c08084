//go:build unix

package wholetest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

// The client of 0.9.0 cannot be linked beside the present one. So this file imitates its worker and its retention, by plain reads and
// transactions with that release's keys and conditions. It uses nothing of the present client's consumer groups.

var errOtherFolder = errors.New("the group consumes another folder")

// releasedWorker imitates a worker of 0.9.0. It polls where that one watches the journals, and takes all of them instead of a share.
type releasedWorker struct {
	*program
	group shopGroup
}

// releasedTurn is what a turn has read.
type releasedTurn struct {
	name                       string
	counter, position, problem client.Item
	at                         client.JournalPosition
}

type releasedProblem struct {
	Kind     client.ProblemKind `json:"kind"`
	Position string             `json:"position"`
	Reason   string             `json:"reason"`
}

// workAsReleased returns once the worker has exited because of an adoption, or after a crash.
func (p *program) workAsReleased(g shopGroup) {
	w := releasedWorker{p, g}
	_, err := w.c.Put(w.ctx, g.definition(), []byte(keyformat.RelativePath(g.positions(), shopJournals)), client.IfAbsent())
	if err != nil && !isOneOf(err, client.ErrConditionFailed, client.ErrProtected) || w.checkFolder(w.ctx) != nil {
		return
	}
	w.releasedWorkers.Add(1)
	defer w.releasedWorkers.Add(-1)
	member, err := w.c.PutEphemeral(w.ctx, g.positions()+"live/workers/"+rand.Text(), nil, 2*w.plan.takeover/3)
	if err != nil {
		return
	}
	defer member.Close(w.ctx)
	var turns sync.WaitGroup
	defer turns.Wait()
	ctx, exit := context.WithCancel(w.ctx)
	defer exit()
	turns.Go(func() {
		for routine.Sleep(ctx, between(w.rng, 0, time.Second)) {
			w.takeTurns(ctx)
		}
	})
	if errors.Is(w.scanWhenMembersChange(ctx), errOtherFolder) {
		w.note("exits, because the group has been adopted")
		w.add(countReleasedExits, 1)
	}
}

// scanWhenMembersChange checks the folder when the release does: at the start of each scan.
func (w releasedWorker) scanWhenMembersChange(ctx context.Context) error {
	watch, err := w.c.Watch(ctx, w.group.positions()+"live/workers/")
	if err != nil {
		return err
	}
	defer watch.Close()
	members := map[string]bool{}
	for changed := true; ; {
		if changed {
			if err := w.checkFolder(ctx); err != nil {
				return err
			}
		}
		event, err := watch.Next(ctx)
		if err != nil {
			return err
		}
		present := event.Kind == client.EventPut
		changed, members[event.Key] = !present || !members[event.Key], present
	}
}

func (w releasedWorker) checkFolder(ctx context.Context) error {
	item, err := w.c.Get(ctx, w.group.definition())
	if err == nil && string(item.Value) != keyformat.RelativePath(w.group.positions(), shopJournals) {
		return errOtherFolder
	}
	return err
}

// takeTurns reads the state of all journals at once, and then takes their turns.
func (w releasedWorker) takeTurns(ctx context.Context) {
	var keys []string
	for i := range w.plan.journals {
		name := fmt.Sprintf("{%d}", i)
		keys = append(keys, shopJournals+name, w.group.positions()+name, w.problemKey(name))
	}
	r, err := w.c.GetMany(ctx, keys)
	if err != nil {
		return
	}
	shared := w.rng.IntN(2) == 0
	var turns sync.WaitGroup
	for i := 0; i < len(keys); i += 3 {
		t := releasedTurn{name: keys[i][len(shopJournals):], counter: r[i].Item, position: r[i+1].Item, problem: r[i+2].Item}
		turns.Go(func() { w.take(ctx, t, shared) })
	}
	turns.Wait()
}

func (w releasedWorker) problemKey(name string) string {
	return w.group.positions() + "problems/" + name
}

// take is one turn. shared says that the release would have had a shared read for it.
func (w releasedWorker) take(ctx context.Context, t releasedTurn, shared bool) {
	t.at = client.JournalStart()
	if t.position.Version != 0 {
		var err error
		t.at, err = client.ParseJournalPosition(string(t.position.Value))
		if err != nil || strings.Contains(string(t.position.Value), "@") { // the release calls such a journal invalid
			return
		}
	}
	stopped := strings.Contains(string(t.problem.Value), fmt.Sprintf(`"position":%q`, t.position.Value))
	if stopped || numberIn(t.counter) <= t.at.Number {
		return
	}
	if t.position.Version == 0 && !w.mayBegin(ctx, shared) {
		return
	}
	var entries []client.Entry
	for e, err := range w.c.Entries(ctx, shopJournals+t.name, t.at) {
		if err != nil && len(entries) == 0 {
			w.stop(ctx, t, err)
			return
		}
		if err == nil {
			entries = append(entries, e)
		}
	}
	if len(entries) > 0 {
		w.commit(ctx, t, entries)
	}
}

// mayBegin checks the group before a journal without a position. A shared read only asks whether the key exists.
func (w releasedWorker) mayBegin(ctx context.Context, shared bool) bool {
	err := w.checkFolder(ctx)
	return err == nil || shared && errors.Is(err, errOtherFolder)
}

// ifUnmoved returns the conditions of each write. Without a position, the witness must still have its version.
func (w releasedWorker) ifUnmoved(t releasedTurn, witness string, version api.Version) *client.Txn {
	txn := client.NewTxn().IfVersion(w.group.positions()+t.name, t.position.Version)
	if t.position.Version == 0 {
		txn.IfVersion(witness, version)
	}
	return txn
}

func (w releasedWorker) commit(ctx context.Context, t releasedTurn, entries []client.Entry) {
	last := entries[len(entries)-1].Position
	txn := w.ifUnmoved(t, client.EntryKey(shopJournals+t.name, last.Number), last.Version)
	for _, e := range entries {
		w.note("handles %s, entry %d of %s", e.Value, e.Position.Number, t.name)
		txn.Add(w.group.done()+string(e.Value), 1).Add(w.group.sums()+t.name, 1)
	}
	w.dawdle(entries[0].Position.Number)
	if t.problem.Version != 0 {
		txn.Delete(w.problemKey(t.name))
	}
	_, err := w.c.Transact(ctx, txn.Put(w.group.positions()+t.name, []byte(last.String())))
	if w.succeeded("the commit of a worker of 0.9.0", err, client.ErrConditionFailed, client.ErrProtected) {
		w.add(countReleasedHandled, len(entries))
	}
}

// stop stores why a journal cannot go on, if the error of its listing says so.
func (w releasedWorker) stop(ctx context.Context, t releasedTurn, cause error) {
	kind := client.ProblemTrimmed
	switch {
	case errors.Is(cause, client.ErrJournalChanged):
		kind = client.ProblemChanged
	case !errors.Is(cause, client.ErrTrimmed):
		return
	}
	txn := w.ifUnmoved(t, shopJournals+t.name, t.counter.Version).IfVersion(w.problemKey(t.name), t.problem.Version)
	if t.position.Version == 0 {
		txn.Put(w.group.positions()+t.name, []byte(t.at.String()))
	}
	_, err := w.c.Transact(ctx, txn.PutJSON(w.problemKey(t.name), releasedProblem{kind, t.at.String(), cause.Error()}))
	w.note("stops at %s as %s: %v", t.name, kind, err)
}

// retainAsReleased trims or deletes a journal as 0.9.0 does when it is given both groups. It decides by the last snapshot.
func (p *program) retainAsReleased() {
	s, name := p.judge.latest(), p.drawJournal()
	key := shopJournals + name
	last := numberIn(s.items[key])
	txn, needed := client.NewTxn().IfVersion(key, s.items[key].Version), last
	for _, g := range []shopGroup{groupA, groupB} {
		needed = min(needed, s.groups[g].positions[name])
		txn.IfVersion(g.positions()+name, s.items[g.positions()+name].Version)
	}
	for number := int64(1); number < needed; number++ {
		txn.Delete(client.EntryKey(key, number))
	}
	if needed < 2 {
		return
	}
	if needed == last && name != lasting && p.rng.IntN(2) == 0 {
		txn.Delete(client.EntryKey(key, last)).Delete(key)
		for _, g := range []shopGroup{groupA, groupB} {
			txn.Delete(g.positions() + name).Delete(g.positions() + "problems/" + name)
		}
	}
	_, err := p.c.Transact(p.ctx, txn)
	p.note("removes the entries of %s up to %d of %d: %v", name, needed, last, err)
}

// adoptJournals makes the writes of "ringkv journal adopt --yes" below level 18. It leaves a counter that changes meanwhile.
func (p *program) adoptJournals() {
	for name := range p.judge.latest().journals {
		counter, err := p.c.Get(p.ctx, shopJournals+name)
		if _, marked := keyformat.JournalOf(counter.ContentType); err != nil || marked {
			continue
		}
		mark := client.NewTxn().IfVersion(counter.Key, counter.Version).PutAs(counter.Key, keyformat.AdoptedID.CounterType(), counter.Value)
		if _, err := p.c.Transact(p.ctx, mark); err == nil {
			p.add(countAdopted, 1)
		}
	}
}
