package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// definition is a group's key group/journals as it was read. It is zero if the group does not exist.
type definition struct {
	keyformat.Definition
	version api.Version
	effects []string // the full names of Definition.Effects
}

// active reports whether workers may handle entries. A group of 0.9.0 must be adopted first.
func (d *definition) active() bool { return d.ID != "" && d.State == keyformat.Active }

// declares reports whether the definition covers these effects, which are full names.
func (d *definition) declares(effects []string) bool {
	isNew := func(prefix string) bool { return !keyformat.HasAnyPrefix(prefix, d.effects) }
	return effects == nil || d.effects != nil && !slices.ContainsFunc(effects, isNew)
}

// whyNotActive returns the error for a group that is not active, with its remedy.
func (d *definition) whyNotActive(positions string) error {
	cause, remedy := ErrConditionFailed, `run "ringkv group create", or start a worker`
	state := string(d.State)
	switch {
	case d.version == 0:
		cause, state, remedy = ErrNotFound, "unknown", `it was deleted, or never created. "ringkv group list" shows the groups`
	case d.ID == "":
		state = "still in the format of 0.9.0"
	case d.State == keyformat.RollingBack:
		remedy = `wait for "ringkv group rollback", or repeat it if it was interrupted`
	case d.State == keyformat.Deleting:
		remedy = `wait for "ringkv group delete", or repeat it if it was interrupted`
	}
	return fmt.Errorf("%w: the group %q is %s: %s", cause, positions, state, remedy)
}

func (g *Group) definitionKey() string { return g.Positions + keyformat.GroupJournals }

// readDefinition reads a group's definition. Errors: *Error, and those of decodeDefinition.
func (c *Client) readDefinition(ctx context.Context, g *Group) (definition, error) {
	item, err := c.getOrAbsent(ctx, g.definitionKey())
	if err != nil {
		return definition{}, err
	}
	return c.decodeDefinition(g, item)
}

// decodeDefinition refuses another folder than g.Journals. Positions have only the names of their journals, so those of two
// folders would be mixed up. Error: *InvalidError.
func (c *Client) decodeDefinition(g *Group, item Item) (definition, error) {
	if item.Version == 0 {
		return definition{}, nil
	}
	stored, err := keyformat.ParseDefinition(item.ContentType, item.Value)
	if err != nil {
		return definition{}, &api.InvalidError{Where: "the key " + shorten(g.definitionKey()), Detail: `is damaged: run "ringkv group delete"`}
	}
	positions := c.space.full(g.Positions)
	if stored.Journals != c.pathTo(g, g.Journals) {
		folder := strings.TrimPrefix(keyformat.FollowPath(positions, stored.Journals), string(c.space))
		return definition{}, &api.InvalidError{
			Where: fmt.Sprintf("the group %q", g.Positions),
			Detail: fmt.Sprintf(`consumes the journals in %q, not those in %q: correct the folder, or choose other positions. `+
				`If the group itself is wrong, run "ringkv group delete"`, folder, g.Journals),
		}
	}
	return definition{stored, item.Version, keyformat.FollowPaths(positions, stored.Effects)}, nil
}

// pathTo returns the path from a group's positions to a prefix.
func (c *Client) pathTo(g *Group, prefix string) string {
	return keyformat.RelativePath(c.space.full(g.Positions), c.space.full(prefix))
}

// checkDefinable rejects a group whose definition could not be stored. Error: *InvalidError.
func (c *Client) checkDefinable(g *Group) error {
	if err := g.check(); err != nil {
		return err
	}
	if g.FromNow && g.FromFirstLeft {
		return &api.InvalidError{Where: "FromNow and FromFirstLeft", Detail: "exclude each other"}
	}
	for _, prefix := range append([]string{g.Journals}, g.Effects...) {
		path, detail := c.pathTo(g, prefix), ""
		switch {
		case prefix == "":
			detail = `is empty: give one such as "points/sum/"`
		case strings.HasPrefix(prefix, g.Positions):
			detail = `lies within the group's positions: keep them in separate folders, such as "points/sum/" and "points/at/"`
		case !isText(path) || keyformat.FollowPath(c.space.full(g.Positions), path) != c.space.full(prefix):
			detail = `cannot be stored in the group's definition: it must be UTF-8, and have no folder ".."`
		default:
			continue
		}
		return &api.InvalidError{Where: "the prefix " + shorten(prefix), Detail: detail}
	}
	return nil
}

// fullEffects returns the full names of g.Effects; nil only if they are unknown.
func (c *Client) fullEffects(g *Group) []string {
	full := slices.Clone(g.Effects)
	for i := range full {
		full[i] = c.space.full(full[i])
	}
	return full
}

// addEffects adds the prefixes of g.Effects that d does not cover yet.
func (c *Client) addEffects(d *definition, g *Group) {
	if d.Effects == nil && g.Effects != nil {
		d.Effects = []string{}
	}
	for _, prefix := range g.Effects {
		if !keyformat.HasAnyPrefix(c.space.full(prefix), d.effects) {
			d.Effects = append(d.Effects, c.pathTo(g, prefix))
			d.effects = append(d.effects, c.space.full(prefix))
		}
	}
}

// storeDefinition replaces the definition that d was read from, and gives the group an ID and its tally if it lacks them. It returns nil
// too if somebody else has been faster, so read the definition again. Errors: *Error; ErrUpgradePending.
func (c *Client) storeDefinition(ctx context.Context, g *Group, d definition) error {
	write := NewTxn(Managed(), ExactlyOnce()).IfVersion(g.definitionKey(), d.version)
	if d.ID == "" {
		tally := g.Positions + keyformat.GroupEnded
		old, err := c.getOrAbsent(ctx, tally)
		if err != nil {
			return err
		}
		ended, _ := old.Int()
		write.IfVersion(tally, old.Version).PutAs(tally, keyformat.TypeGroup, fmt.Append(nil, ended))
		d.ID = rand.Text()
	}
	value, err := json.Marshal(d.Definition)
	if err != nil {
		return err
	}
	_, err = c.Transact(ctx, write.PutAs(g.definitionKey(), keyformat.TypeGroup, value))
	if errors.Is(err, ErrInvalid) { // a node of 0.9.0 does not know managed transactions
		_, listErr := c.Groups(ctx)
		return cmp.Or(listErr, err)
	}
	if errors.Is(err, ErrConditionFailed) {
		return nil
	}
	return err
}
