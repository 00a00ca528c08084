//go:build unix

package wholetest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// shopBalance is a number with a tag that is no counter.
const shopBalance = "shop/acct/{7}"

// blunder makes one of the mistakes of operators and programs. Most must be refused. The snapshots judge the others.
func (p *program) blunder() {
	g := pick(p.rng, shopGroups...)
	if !p.judge.knows(g) || p.releasedWorkers.Load() > 0 { // nothing protects the keys of 0.9.0
		return
	}
	mistakes := []func(shopGroup){
		p.changeProtectedKey, p.changeProtectedKey, p.deleteAnyPosition, p.deleteAnyPosition, p.deleteFolder, p.useRedis,
		p.deleteEntry, p.deleteEffects, p.appendToBalance, p.appendBelowJournal, p.retainWithoutGroups, p.moveBack,
		p.startWrongWorker, p.copyTenant, p.useNarrowToken,
	}
	pick(p.rng, mistakes...)(g)
}

// lastingKey draws a protected key that always exists. It returns "" if the one that it has drawn is not protected yet.
func (p *program) lastingKey(g shopGroup) string {
	key := pick(p.rng, shopJournals+lasting, g.positions()+lasting, g.definition(), g.positions()+keyformat.GroupEnded)
	if !keyformat.IsProtected(p.judge.latest().items[key].ContentType) {
		return ""
	}
	return key
}

func (p *program) changeProtectedKey(g shopGroup) {
	key := p.lastingKey(g)
	if key == "" {
		return
	}
	old := p.judge.earlier(p.rng).items[key]
	transact := func(t *client.Txn) func() error {
		return func() error { return errorOf(p.c.Transact(p.ctx, t)) }
	}
	ways := map[string]func() error{
		"a put":            func() error { return errorOf(p.c.Put(p.ctx, key, []byte("0"))) },
		"a put with a TTL": func() error { return errorOf(p.c.Put(p.ctx, key, old.Value, client.TTL(time.Second))) },
		"a delete":         func() error { return p.c.Delete(p.ctx, key) },
		"a batch": func() error {
			return errorOf(p.c.PutMany(p.ctx, []client.KeyValue{{Key: key}, {Key: shopStock + "1"}}))
		},
		"a put of an earlier value":   transact(client.NewTxn().PutAs(key, old.ContentType, old.Value)),
		"a touch":                     transact(client.NewTxn().Touch(key, time.Second)),
		"a delete in two partitions":  transact(client.NewTxn().Delete(key).Put(shopStray+"beside", nil)),
		"a delete of a journal's tag": transact(client.NewTxn().DeleteRange(client.Range{Prefix: key})),
	}
	if !strings.HasSuffix(key, lasting) {
		delete(ways, "a delete of a journal's tag")
	}
	if key == shopJournals+lasting {
		ways["an add"] = transact(client.NewTxn().Add(key, -1))
	}
	way := pick(p.rng, slices.Sorted(maps.Keys(ways))...)
	p.refused(way+" at "+key, ways[way](), client.ErrProtected)
}

// deleteAnyPosition deletes a position or a counter that retention may have deleted already.
func (p *program) deleteAnyPosition(g shopGroup) {
	key := pick(p.rng, g.positions(), g.positions(), shopJournals) + p.drawJournal()
	if keyformat.IsProtected(p.judge.latest().items[key].ContentType) {
		p.succeeded("a delete of "+key, p.c.Delete(p.ctx, key), client.ErrProtected)
	}
}

func (p *program) deleteFolder(g shopGroup) {
	prefix := pick(p.rng, shopFolder, string(g), g.positions(), shopJournals, shopJournals+lasting)
	if keyformat.IsProtected(p.judge.latest().items[shopJournals+lasting].ContentType) {
		p.refused("a delete of the prefix "+prefix, errorOf(p.c.DeletePrefix(p.ctx, prefix)), client.ErrProtected)
	}
}

func (p *program) useRedis(g shopGroup) {
	key := p.lastingKey(g)
	if key == "" || p.shape.tls {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	conn, err := p.Dial(ctx, net.JoinHostPort(nodeIP(1+p.rng.IntN(p.shape.nodes)).String(), redisPort))
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	command := pick(p.rng, [][]string{
		{"SET", key, "0"}, {"DEL", key}, {"EXPIRE", key, "1"}, {"RENAME", key, shopStray + "renamed"}, {"FLUSHDB"},
	}...)
	_, _ = io.WriteString(conn, rawRedis(command...)) // the read fails too
	if reply, err := bufio.NewReader(conn).ReadString('\n'); err == nil && !strings.HasPrefix(reply, "-") {
		p.fail("a mistake was not refused: %v has got %q", command, reply)
	} else if err == nil {
		p.note("%v: %q", command, reply)
		p.add(countRefusedMistakes, 1)
	}
}

// deleteEntry is not refused. A group that needs the entry must stop.
func (p *program) deleteEntry(shopGroup) {
	name := p.drawJournal()
	values := p.judge.latest().present(name)
	if len(values) == 0 {
		return
	}
	i := max(0, len(values)-1-p.rng.IntN(4))
	p.judge.tell(func() { p.judge.harmed[values[i]] = true })
	key := client.EntryKey(shopJournals+name, int64(i+1))
	_, err := p.c.Transact(p.ctx, client.NewTxn().IfValue(key, []byte(values[i])).Delete(key))
	p.note("deletes %s by mistake: %v", values[i], err)
}

// deleteEffects is not refused. A restore must then say that it cannot bring them back, and a rollback must repair them.
func (p *program) deleteEffects(g shopGroup) {
	s := p.judge.latest()
	definition, err := p.c.Get(p.ctx, g.definition())
	if d, _ := keyformat.ParseDefinition(definition.ContentType, definition.Value); err != nil || d.State != keyformat.Active {
		return
	}
	values := s.present(lasting)
	i := slices.IndexFunc(values, func(value string) bool { return s.groups[g].done[value] > 0 })
	if !p.plan.rollsBack || i < 0 {
		return
	}
	unchanged := func() *client.Txn { return client.NewTxn().IfVersion(g.definition(), definition.Version) }
	effect := g.done() + values[i]
	if _, err := p.c.Transact(p.ctx, unchanged().Put(g.damage(), nil).Delete(g.sums()+lasting).Delete(effect)); err != nil {
		return
	}
	p.note("has deleted %s by mistake", effect)
	p.add(countDamaged, 1)
	way, err := p.sendBackup(s, g.done(), g.done())
	if err != nil {
		return
	}
	if _, err := p.c.Transact(p.ctx, unchanged().IfAbsent(effect).Get(effect)); err == nil {
		p.fail("a restore %s has left out %s in silence", way, effect)
	}
}

func (p *program) appendToBalance(shopGroup) {
	const key = shopBalance + "-new"
	if _, err := p.c.Put(p.ctx, key, []byte("500")); err == nil {
		p.refused("an append to a balance", errorOf(p.c.Transact(p.ctx, client.NewTxn().Append(key, nil))), client.ErrNotAJournal)
	}
}

// nestedJournal lies below another one, so no group consumes it.
const nestedJournal = shopJournals + lasting + "/refunds"

func (p *program) appendBelowJournal(shopGroup) {
	p.succeeded("an append below a journal", errorOf(p.c.Transact(p.ctx, client.NewTxn().Append(nestedJournal, []byte("nested")))))
}

// retainWithoutGroups denies that there are groups, or names one that does not exist.
func (p *program) retainWithoutGroups(shopGroup) {
	opts := pick(p.rng, client.TrimOptions{Keep: 1, NoConsumers: true}, client.TrimOptions{Keep: 1, Positions: []string{"shop/typo/"}})
	p.refused(fmt.Sprintf("a trim with %+v", opts), errorOf(p.c.Trim(p.ctx, shopJournals+lasting, opts)), client.ErrInvalid)
}

// moveBack tries to let a group handle a journal again.
func (p *program) moveBack(g shopGroup) {
	group := p.settings(g, "")
	journal, err := p.c.JournalStatus(p.ctx, group, lasting)
	if err == nil && journal.Problem == nil && journal.Position != nil && journal.Position.Number > 0 {
		p.refused("a skip to the start", p.c.Resume(p.ctx, group, journal, client.JournalStart()), client.ErrInvalid)
	}
}

// startWrongWorker misspells the positions of a group whose effects exist, or its journals.
func (p *program) startWrongWorker(g shopGroup) {
	group := p.settings(g, "")
	if p.rng.IntN(2) == 0 {
		group.Journals = "shop/typo/"
	} else {
		group.Positions, group.Effects = "shop/typo/", []string{shopStock}
	}
	if p.judge.latest().has(shopJournals + lasting) {
		p.wantNoWorker(group)
	}
}

func (p *program) wantNoWorker(group client.Group) {
	ctx, cancel := context.WithTimeout(p.ctx, 20*time.Second)
	defer cancel()
	group.OnProblem = func(client.JournalProblem) {}
	what := fmt.Sprintf("a worker of %s with the positions %s", group.Journals, group.Positions)
	p.refused(what, p.c.Consume(ctx, group, func(context.Context, *client.Tx, client.GroupEntry) error {
		p.fail("a mistake was not refused: %s", what)
		return errors.New("must not run")
	}), client.ErrInvalid)
}

// copyTenant restores the shop under another prefix. The copy has no group, and a worker must not begin there beside the effects.
func (p *program) copyTenant(g shopGroup) {
	s, into := p.judge.earlier(p.rng), fmt.Sprintf("copy/%d/", p.copies.Add(1))
	way, err := p.sendBackup(s, shopFolder, into)
	if !p.succeeded("a copy of the shop "+way, err, client.ErrRestoreIncomplete) && !errors.Is(err, client.ErrRestoreIncomplete) {
		return
	}
	p.add(countCopies, 1)
	if groups, err := p.c.Groups(p.ctx); p.succeeded("a list of the groups", err) {
		copied := slices.ContainsFunc(groups, func(l api.ConsumerGroup) bool { return !strings.HasPrefix(l.Positions, shopFolder) })
		if copied || !slices.ContainsFunc(groups, func(l api.ConsumerGroup) bool { return l.Positions == g.positions() }) {
			p.fail("after a copy of the shop %s, the cluster lists the groups %+v", way, groups)
		}
	}
	if group := p.settings(g, shopFolder); s.has(g.sums() + lasting) {
		group.Journals, group.Positions = into+group.Journals, into+group.Positions
		group.Effects = []string{into + g.sums()[len(shopFolder):]}
		p.wantNoWorker(group)
	}
}

// useNarrowToken has a token that may only append to the accounts, and change the journals.
func (p *program) useNarrowToken(shopGroup) {
	if p.narrowToken == "" {
		return
	}
	c := p.connectWith(p.narrowToken)
	defer c.Close()
	_, err := c.Transact(p.ctx, client.NewTxn().Append(shopBalance, nil))
	p.refused("an append to a balance by a narrow token", err, client.ErrNotAJournal)
	_, err = c.Trim(p.ctx, shopJournals+lasting, client.TrimOptions{Keep: 1})
	if !isOneOf(err, client.ErrConditionFailed) { // a group is not active
		p.refused("a trim by a token that may not read the positions", err, client.ErrForbidden)
	}
}
