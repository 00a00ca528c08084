package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const opCreateGroup = "create group"

// The values of keyformat.Definition.From.
const (
	fromFirst  = "first"
	fromOldest = "oldest"
	fromNow    = "now"
)

// CreateGroup creates a consumer group without running a worker, so that retention keeps its entries from then on. It uses g.Journals,
// g.Positions, g.Effects, g.FromFirstLeft and g.FromNow. Unlike a worker, it creates the group even if positions or effects exist
// already. It keeps those positions. In all other journals, the group may then repeat effects.
//
// It also adopts a group of 0.9.0, continues an interrupted creation, and adds new prefixes of g.Effects to a group that exists. It returns
// once the group is active. While it writes positions, it outlasts outages until ctx ends. After an error, call it again.
//
// The token needs read for g.Journals, and read and write for g.Positions.
//
// Errors: *Error; ErrInvalid, for example if the group consumes another folder; ErrConditionFailed if it is being rolled back or deleted;
// ErrUpgradePending.
func (c *Client) CreateGroup(ctx context.Context, g Group) (err error) {
	ctx, o := c.observe(ctx, opCreateGroup, g.Positions)
	defer o.end(&err)
	if err := c.createGroup(ctx, &g); err != nil {
		return failedAs(opCreateGroup, g.Positions, err)
	}
	return nil
}

func (c *Client) createGroup(ctx context.Context, g *Group) error {
	if err := c.checkDefinable(g); err != nil {
		return err
	}
	if _, err := c.defineGroup(ctx, g, false); err != nil {
		return err
	}
	d, err := c.activateGroup(ctx, g, defaultTakeover*2/3, g.warn)
	if err == nil && !d.active() {
		return d.whyNotActive(g.Positions)
	}
	return err
}

// defineGroup returns the group's definition. If there is none, or one of 0.9.0, it stores one in the state starting. With onlyUnused, it
// creates no group that could repeat effects.
func (c *Client) defineGroup(ctx context.Context, g *Group, onlyUnused bool) (definition, error) {
	var refusal error
	for {
		d, err := c.readDefinition(ctx, g)
		switch {
		case err != nil || d.ID != "":
			return d, err
		case d.version != 0:
			d.From, d.Adopted = fromFirst, true
		case refusal != nil:
			return d, refusal
		default:
			refusal = c.checkNewGroup(ctx, g, onlyUnused)
			if refusal != nil { // it holds only if no other worker has created the group meanwhile
				continue
			}
			d.From = g.from()
		}
		d.Journals, d.State = c.pathTo(g, g.Journals), keyformat.Starting
		c.addEffects(&d, g)
		if err := c.storeDefinition(ctx, g, d); err != nil {
			return d, err
		}
	}
}

func (g *Group) from() string {
	switch {
	case g.FromNow:
		return fromNow
	case g.FromFirstLeft:
		return fromOldest
	}
	return fromFirst
}

// checkNewGroup refuses a folder whose journals lie deeper, so that this mistake leaves nothing to delete.
func (c *Client) checkNewGroup(ctx context.Context, g *Group, onlyUnused bool) error {
	for journal, err := range c.Journals(ctx, Group{Journals: g.Journals}) {
		switch {
		case err != nil:
			return err
		case journal.Last > 0 && onlyUnused:
			return c.checkUnused(ctx, g)
		case journal.Last > 0:
			return nil
		}
	}
	return nil
}

// checkUnused refuses a group that has positions or effects. It may have handled the entries before, perhaps under another name.
func (c *Client) checkUnused(ctx context.Context, g *Group) error {
	listings := []ListOptions{{Prefix: g.Positions, Delimiter: "/", KeysOnly: true}}
	for _, prefix := range g.Effects {
		listings = append(listings, ListOptions{Prefix: prefix, KeysOnly: true})
	}
	for _, listing := range listings {
		for item, err := range c.List(ctx, listing) {
			switch {
			case errors.Is(err, ErrForbidden): // a handler that only writes its effects needs no permission to read them
			case err != nil:
				return err
			case listing.Prefix != g.Positions && strings.HasPrefix(item.Key, g.Positions): // never an effect
			case !item.Folded:
				return &api.InvalidError{
					Where:  fmt.Sprintf("the group %q", g.Positions),
					Detail: fmt.Sprintf(`does not exist, but %q has keys: check Positions, or run "ringkv group create"`, listing.Prefix),
				}
			}
		}
	}
	return nil
}

// activateGroup finishes a creation, or waits while somebody else does. Then it adds g.Effects. It returns the definition, which is active
// unless an operator rolls the group back or deletes it. ttl is how long others wait if this program dies. report gets lasting failures.
func (c *Client) activateGroup(ctx context.Context, g *Group, ttl time.Duration, report func(JournalProblem)) (definition, error) {
	for {
		d, err := c.readDefinition(ctx, g)
		switch {
		case err != nil:
		case d.State == keyformat.Starting:
			err = (&groupStart{c: c, group: g, definition: d, report: report}).run(ctx, ttl)
		case d.active() && !d.declares(c.fullEffects(g)):
			c.addEffects(&d, g)
			err = c.storeDefinition(ctx, g, d)
		default:
			return d, nil
		}
		if err != nil {
			return d, err
		}
	}
}
