package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// The positions of a group have only the names of their journals. With two folders of journals they would be mixed up, so a group stores
// its folder in group/journals. It stores the path from Positions, which stays valid if a restore moves both into another folder.

// claimFolder stores the folder of a group that has none yet. It first checks that the journals do not lie deeper, so that this mistake
// leaves nothing to delete. Errors: *Error, with ErrInvalid if another worker has stored another folder.
func (c *Client) claimFolder(ctx context.Context, g *Group) error {
	for journal, err := range c.Journals(ctx, Group{Journals: g.Journals}) {
		if err != nil {
			return err
		}
		if journal.Problem == nil {
			break
		}
	}
	_, err := c.Put(ctx, g.Positions+keyformat.GroupJournals, []byte(c.pathOf(g)), IfAbsent())
	if errors.Is(err, ErrConditionFailed) {
		_, err = c.checkStoredFolder(ctx, g)
	}
	return err
}

// checkStoredFolder reports whether the group has stored a folder. Errors: *Error; *InvalidError if that is not g.Journals.
func (c *Client) checkStoredFolder(ctx context.Context, g *Group) (stored bool, _ error) {
	item, err := c.Get(ctx, g.Positions+keyformat.GroupJournals)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	path := string(item.Value)
	if err != nil || path == c.pathOf(g) {
		return err == nil, err
	}
	return true, &api.InvalidError{
		Where: fmt.Sprintf("the group %q", g.Positions),
		Detail: fmt.Sprintf("consumes the journals in %q, not those in %q: correct the folder, or give it positions of its own. "+
			"If the stored folder is wrong, or the journals have moved, stop the workers and delete the key %q", strings.TrimPrefix(keyformat.FollowPath(c.space.full(g.Positions), path), string(c.space)),
			g.Journals, g.Positions+keyformat.GroupJournals),
	}
}

// pathOf returns the path from a group's positions to its journals.
func (c *Client) pathOf(g *Group) string {
	return keyformat.RelativePath(c.space.full(g.Positions), c.space.full(g.Journals))
}
