package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// The positions of a group have only the names of their journals. With two folders of journals they would be mixed up, so a group stores
// its folder in journalsKey. It stores the path from Positions, which a client's prefix and a restore under another prefix leave valid.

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
	_, err := c.Put(ctx, g.Positions+journalsKey, []byte(pathBetween(g.Positions, g.Journals)), IfAbsent())
	if errors.Is(err, ErrConditionFailed) {
		_, err = c.checkStoredFolder(ctx, g)
	}
	return err
}

// checkStoredFolder reports whether the group has stored a folder. Errors: *Error; *InvalidError if that is not g.Journals.
func (c *Client) checkStoredFolder(ctx context.Context, g *Group) (stored bool, _ error) {
	item, err := c.Get(ctx, g.Positions+journalsKey)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	path := string(item.Value)
	if err != nil || leadsTo(path, c.space.full(g.Positions), c.space.full(g.Journals)) {
		return err == nil, err
	}
	return true, &api.InvalidError{
		Where: fmt.Sprintf("the group %q", g.Positions),
		Detail: fmt.Sprintf("consumes the journals in %q, not those in %q: correct the folder, or give it positions of its own. "+
			"If the journals have moved, stop the workers and delete the key %q", followPath(g.Positions, path), g.Journals, g.Positions+journalsKey),
	}
}

// pathBetween returns the path from one folder to another, such as "../../ledger/" from "points/at/" to "ledger/".
func pathBetween(from, to string) string {
	shared := strings.LastIndex(from[:sharedLength(from, to)], "/") + 1
	return strings.Repeat("../", strings.Count(from[shared:], "/")) + to[shared:]
}

// leadsTo reports whether a path connects two folders, after any prefix of both. The prefix need not end with "/": a client with the
// prefix "eu-" stores "../ledger/" for the folders "eu-at/" and "eu-ledger/".
func leadsTo(path, from, to string) bool {
	for prefix := range sharedLength(from, to) + 1 {
		if pathBetween(from[prefix:], to[prefix:]) == path {
			return true
		}
	}
	return false
}

// followPath is the inverse of pathBetween.
func followPath(from, path string) string {
	for strings.HasPrefix(path, "../") && from != "" {
		path = path[len("../"):]
		from = from[:strings.LastIndex(from[:len(from)-1], "/")+1]
	}
	return from + path
}

func sharedLength(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
