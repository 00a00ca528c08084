package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	// stepsBetweenLists is the number of steps in one journal after which the groups are listed again.
	stepsBetweenLists = 16
	// maxPlans limits how often one call begins anew.
	maxPlans = 5
)

// errStalePlan is returned for a step whose condition has failed, and if a group has been created since the plan.
var errStalePlan = fmt.Errorf("%w: the journal or its groups keep changing: try again", ErrConditionFailed)

// JournalBatch has the counters of some journals, and the consumer groups as they were listed afterwards. Trim and DeleteJournal need both,
// in that order. A list of the groups asks every partition, so calls for many journals should share a batch. It is safe for concurrent use.
type JournalBatch struct {
	counters map[string]Item // by full key; zero if it is absent
	groups   []api.ConsumerGroup
}

// ReadJournalBatch reads the counters with these keys, and then lists the groups. Use the batch at once: it lacks groups that are created
// later. Errors: *Error; ErrUpgradePending.
func (c *Client) ReadJournalBatch(ctx context.Context, keys []string) (_ *JournalBatch, err error) {
	ctx, o := c.observeBatch(ctx, "read journal batch", "", len(keys))
	defer o.end(&err)
	results, err := c.GetMany(ctx, keys)
	if err != nil {
		return nil, err
	}
	b := &JournalBatch{counters: make(map[string]Item, len(keys))}
	for i, key := range keys {
		b.counters[c.space.full(key)] = results[i].Item
	}
	b.groups, err = c.Groups(ctx)
	if err != nil {
		return nil, err
	}
	return b, nil
}

// withFreshPlans reads the counter and the groups, and runs attempt. It repeats both after errStalePlan.
func (t *trim) withFreshPlans(ctx context.Context, attempt func() error) error {
	for range maxPlans {
		if err := t.readCounterAndGroups(ctx); err != nil {
			return err
		}
		if err := attempt(); !errors.Is(err, errStalePlan) {
			return err
		}
	}
	return errStalePlan
}

// readCounterAndGroups finds the journal's counter and its groups. Only the first call uses the caller's batch.
func (t *trim) readCounterAndGroups(ctx context.Context) (err error) {
	batch, key := cmp.Or(t.opts.Batch, &JournalBatch{}), t.c.space.full(t.key)
	t.opts.Batch = nil
	if _, read := batch.counters[key]; !read {
		batch, err = t.c.ReadJournalBatch(ctx, []string{t.key})
		if err != nil {
			return err
		}
	}
	t.counter, t.last = batch.counters[key], 0
	t.groups, err = t.groupsAmong(batch.groups)
	if err == nil && t.counter.Version != 0 {
		t.last, err = counterOf(t.counter)
	}
	return err
}

// groupsAmong returns the groups that consume the journal, with the client's names of their positions. Its errors hold for the whole
// folder, so they are no *InvalidError, after which a caller would try the next journal.
func (t *trim) groupsAmong(all []api.ConsumerGroup) (groups []api.ConsumerGroup, _ error) {
	folder, _ := path.Split(t.c.space.full(t.key))
	for _, positions := range t.opts.Positions {
		i := slices.IndexFunc(all, func(g api.ConsumerGroup) bool { return g.Positions == t.c.space.full(positions) })
		if i < 0 {
			return nil, fmt.Errorf(`%w: the group %q does not exist: check its name, or run "ringkv group create"`, ErrInvalid, positions)
		}
		if all[i].Journals != folder {
			return nil, fmt.Errorf("%w: the group %q consumes the journals in %q, not those in %q", ErrInvalid, positions,
				strings.TrimPrefix(all[i].Journals, string(t.c.space)), strings.TrimPrefix(folder, string(t.c.space)))
		}
	}
	for _, g := range all {
		if g.Journals != folder {
			continue
		}
		positions := t.c.space.short([]byte(g.Positions))
		switch {
		case positions == "":
			return nil, fmt.Errorf("%w: the group %q consumes the journal, but lies beyond the client's prefix: "+
				"use the client that WithPrefix was called on", ErrInvalid, g.Positions)
		case t.opts.NoConsumers:
			return nil, fmt.Errorf("%w: the group %q consumes the journal: leave out --no-consumers or NoConsumers, "+
				`or run "ringkv group delete"`, ErrInvalid, positions)
		case g.State != string(keyformat.Active):
			return nil, fmt.Errorf("%w: the group %q is %s: wait until it is active, or repeat the command that was interrupted",
				ErrConditionFailed, positions, g.State)
		}
		g.Positions = positions
		groups = append(groups, g)
	}
	return groups, nil
}

// readPosition returns the journal's status in a group. With ErrJournalChanged, the status is valid too.
func (t *trim) readPosition(ctx context.Context, positions string) (JournalStatus, error) {
	folder, name := path.Split(t.key)
	g := &Group{Journals: folder, Positions: positions}
	status, err := t.c.readStatus(ctx, g, name)
	if err == nil {
		err = t.c.compareEntry(ctx, g, &status)
	}
	switch problem := status.Problem; {
	case errors.Is(err, ErrForbidden):
		return status, fmt.Errorf("%w: the token may not read the positions of the group %q", ErrForbidden, positions)
	case err != nil || problem == nil:
		return status, err
	case problem.Kind == ProblemChanged:
		return status, fmt.Errorf("group %s: %w: %s", shorten(positions), ErrJournalChanged, problem.Reason)
	case problem.Kind == ProblemInvalid:
		return status, fmt.Errorf("group %s: %w", shorten(positions), problem.Err)
	}
	return status, nil
}

// ifSameGroups adds the condition that no group has been rolled back, adopted or deleted since it was listed.
func (t *trim) ifSameGroups(step *Txn) *Txn {
	for _, g := range t.groups {
		step.IfVersion(g.Positions+keyformat.GroupJournals, g.Version)
	}
	return step
}

// checkForNewGroups lists the groups again from time to time, because no condition can show that one was created during a long trim.
func (t *trim) checkForNewGroups(ctx context.Context) error {
	if t.steps == 0 || t.steps%stepsBetweenLists != 0 {
		return nil
	}
	all, err := t.c.Groups(ctx)
	if err != nil {
		return err
	}
	groups, err := t.groupsAmong(all)
	if err == nil && len(groups) != len(t.groups) { // any other difference fails the step
		return errStalePlan
	}
	return err
}
