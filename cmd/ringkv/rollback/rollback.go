// Package rollback returns the positions and the effects of a consumer group to those of a source, together, while its workers run. It
// uses only requests of the SDK, through a client without a prefix. It never writes a journal.
//
// Prepare counts the losses, and writes nothing. Plan.Run then takes these steps, in this order:
//
//  1. It sets the state rolling_back. Each later write requires that version of the definition. So of two runs only the later one goes on,
//     and an interrupted run leaves a group that waits, instead of one with half of its effects.
//  2. It counts again, because retention could delete entries until step 1. If the loss has grown, it returns to the previous state.
//  3. It writes the position in every journal, even an equal one. A worker may have read the state before step 1, and still commit. Its
//     commit requires the position's version, so it fails from now on. A worker that reads the new position reads the state after it, and
//     waits. That also holds for a journal that begins after the count, which therefore needs no position.
//  4. It makes the effects equal to the source's. Before step 3, a late commit could have changed them again.
//  5. It sets the state active.
//
// No step depends on the present positions or effects, so a run can be repeated after an interruption at any request.
package rollback

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// ErrOverridden is returned by Plan.Run when somebody else has changed the group's definition since Prepare.
var ErrOverridden = errors.New("another command or a worker has changed the group meanwhile")

// RefusedError is returned for a rollback that has left the group as it was. It names the remedy.
type RefusedError struct{ reason string }

func (e *RefusedError) Error() string { return e.reason }

func refuse(format string, args ...any) error { return &RefusedError{fmt.Sprintf(format, args...)} }

// Request describes a rollback.
type Request struct {
	Positions  string   // the folder that identifies the group
	Source     *Source  // nil returns the group to its start, without effects
	Effects    []string // prefixes that count as effects in this rollback, beside those that the group has declared
	AcceptLoss bool
}

// Plan is a rollback that nothing speaks against.
type Plan struct {
	Request                       // Effects includes the declared ones
	Journals string               // the folder
	State    keyformat.GroupState // before the rollback; "" if the cluster lacks the group
	Count    Count

	EffectKeys, SourceEffectKeys int // how many effects the cluster has, and how many it will have

	c          *client.Client
	definition keyformat.Definition // the cluster's, or else the source's
	version    api.Version          // of the definition in the cluster, as it was last read or written
	lacksEnded bool                 // the cluster has no group/ended, so it gets the source's
	past       past
	unused     []string // the undeclared effects below which neither the cluster nor the source has shown a key
}

// Prepare reads the group and the source. Errors: *RefusedError, those of the source, *client.Error.
func Prepare(ctx context.Context, c *client.Client, r Request) (*Plan, error) {
	p := &Plan{Request: r, c: c}
	groups, err := c.Groups(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.readDefinition(ctx); err != nil {
		return nil, err
	}
	if err := p.readPositions(); err != nil {
		return nil, err
	}
	p.Journals = keyformat.FollowPath(p.Positions, p.definition.Journals)
	declared := keyformat.FollowPaths(p.Positions, p.definition.Effects)
	p.Effects = outermost(slices.Concat(declared, r.Effects))
	p.unused = slices.DeleteFunc(slices.Clone(p.Effects), func(prefix string) bool { return slices.Contains(declared, prefix) })
	if err := p.checkEffects(ctx, groups); err != nil {
		return nil, err
	}
	if err := p.readJournals(); err != nil {
		return nil, err
	}
	if len(p.unused) > 0 { // the true effects would stay, and the group would repeat them
		return nil, refuse(`no key has the prefix %q: check --effects. If it is right, declare it with "ringkv group create"`, p.unused[0])
	}
	if p.Count, _, err = p.count(ctx); err != nil {
		return nil, err
	}
	switch {
	case p.AcceptLoss:
	case p.Count.Uncounted:
		return nil, refuse("losses since that point cannot be counted: add --accept-loss")
	case p.Count.Lost == 1:
		return nil, refuse("1 entry is gone, so its effects would be lost: choose a later point, or add --accept-loss")
	case p.Count.Lost > 1:
		return nil, refuse("%d entries are gone, so their effects would be lost: choose a later point, or add --accept-loss", p.Count.Lost)
	}
	return p, nil
}

func (p *Plan) definitionKey() string { return p.Positions + keyformat.GroupJournals }
func (p *Plan) endedKey() string      { return p.Positions + keyformat.GroupEnded }

// get returns the zero item for an absent key.
func (p *Plan) get(ctx context.Context, key string) (client.Item, error) {
	it, err := p.c.Get(ctx, key)
	if errors.Is(err, client.ErrNotFound) {
		return client.Item{}, nil
	}
	return it, err
}

func (p *Plan) readDefinition(ctx context.Context) error {
	ended, err := p.get(ctx, p.endedKey())
	if err != nil {
		return err
	}
	p.lacksEnded = ended.Version == 0
	it, err := p.get(ctx, p.definitionKey())
	if err != nil || it.Version == 0 {
		return err
	}
	if p.definition, err = keyformat.ParseDefinition(it.ContentType, it.Value); err != nil {
		return fmt.Errorf("the definition %q: %w", it.Key, err)
	}
	p.State, p.version = p.definition.State, it.Version
	switch {
	case p.definition.ID == "": // its workers would not wait
		return refuse(`the group %q is still one of 0.9.0: start a new worker, or run "ringkv group create" with --effects`, p.Positions)
	case p.State == keyformat.Starting:
		return refuse(`the group %q is being created: finish that with "ringkv group create"`, p.Positions)
	case p.State == keyformat.Deleting:
		return refuse(`the group %q is being deleted: finish that with "ringkv group delete"`, p.Positions)
	}
	return nil
}

// Run carries out the plan, once. It returns the second count, even beside an error. After any error but a *RefusedError and
// ErrOverridden, the group may wait until a later rollback is complete.
func (p *Plan) Run(ctx context.Context) (Count, error) {
	if err := p.setState(ctx, keyformat.RollingBack); err != nil {
		return Count{}, err
	}
	count, positions, err := p.count(ctx)
	if err != nil {
		return count, err
	}
	if count.Lost > p.Count.Lost || count.Uncounted && !p.Count.Uncounted {
		grown := refuse("more entries are gone than the plan has counted, so nothing was changed: stop trims and deletes, and try again. " +
			"If entries keep expiring, choose a later point")
		return count, cmp.Or(p.setState(ctx, p.State), grown)
	}
	if err := p.writePositions(ctx, positions); err != nil {
		return count, err
	}
	if err := p.writeEffects(ctx); err != nil {
		return count, err
	}
	if p.State == "" && p.lacksEnded { // its tally begins anew, so it cannot be compared with those of other sources
		p.definition.ID = rand.Text()
	}
	return count, p.setState(ctx, keyformat.Active)
}

// setState writes the definition. It creates a group that the cluster lacks, and with the state "" removes that again.
func (p *Plan) setState(ctx context.Context, state keyformat.GroupState) error {
	p.definition.State = state
	definition, err := json.Marshal(p.definition)
	if err != nil {
		return err
	}
	t := p.newTxn(client.Managed(), client.ExactlyOnce()) // the next write needs the version, even if a response is lost
	if state == "" {
		t.Delete(p.definitionKey())
	} else {
		t.PutAs(p.definitionKey(), keyformat.TypeGroup, definition)
	}
	if p.lacksEnded && state == keyformat.RollingBack {
		t.PutAs(p.endedKey(), keyformat.TypeGroup, strconv.AppendInt(nil, p.past.ended, 10))
	} else if p.lacksEnded && state == "" {
		t.Delete(p.endedKey())
	}
	result, err := p.commit(ctx, t)
	if err == nil {
		p.version = result.Results[0].Version
	}
	return err
}
