package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/api"
)

// This file has the fallbacks for nodes of older builds.

// levelOfKeysForWrites is the cluster's feature level from which no node ignores an idempotency key of a single write. Nodes of older
// builds do: a repeated write would then happen twice.
const levelOfKeysForWrites = 2

// requireKeysForWrites returns an error unless all nodes honour idempotency keys of single writes. It asks until the answer is yes, because
// the level never falls. Errors: *Error; ErrUpgradePending.
func (c *Client) requireKeysForWrites(ctx context.Context) error {
	if c.upgraded.Load() {
		return nil
	}
	cluster, err := c.Cluster(ctx)
	switch {
	case err != nil:
		return err
	case cluster.Upgrade == nil || cluster.Upgrade.Level < levelOfKeysForWrites:
		return ErrUpgradePending
	}
	c.upgraded.Store(true)
	return nil
}

// clusterFromMembers returns the cluster of a node that does not send api.HeaderCluster. That header came without a feature level, so
// builds up to level 5 may lack it.
func clusterFromMembers(auth *credential, token string, get func(*request) (*response, error)) (string, error) {
	resp, err := get(&request{method: http.MethodGet, target: api.PathCluster, token: token})
	if err != nil {
		return "", err
	}
	if auth.replaced(token, resp.status) {
		return clusterFromMembers(auth, auth.token(), get)
	}
	var cluster api.Cluster
	if resp.status != http.StatusOK || json.Unmarshal(resp.body, &cluster) != nil {
		return "", fmt.Errorf("the node does not name its cluster: status %d", resp.status)
	}
	return cluster.ClusterID, nil
}

// withoutEcho removes repetitions of "outcome unknown" that follow each other. Nodes of earlier releases send them, at any level.
func withoutEcho(text string) string {
	once := api.ErrUnknownOutcome.Error() + ": "
	for strings.Contains(text, once+once) {
		text = strings.ReplaceAll(text, once+once, once)
	}
	return text
}

// prefixCursorMark begins the cursors of a watch that asks for a prefix in place of a single key. Nodes would refuse them for the key,
// so a watch that resumes from one asks for the prefix too. No cursor of a node contains a dot.
const prefixCursorMark = "p."

// refusesWatchOption reports whether err is how builds up to level 6 refuse a watch of one key or with the state: as an unknown parameter.
func refusesWatchOption(err error) bool {
	invalid, ok := errors.AsType[*api.InvalidError](err)
	return ok && (invalid.Where == `query parameter "`+api.QueryKey+`"` || invalid.Where == `query parameter "`+api.QueryInitial+`"`)
}

// openAtOlderBuild is Watcher.open for a node up to level 6. Such a node can watch a prefix in place of a key, and resume a watch that
// has its state. It cannot send the state, or read the cursor of a key: then other nodes are asked.
func (w *Watcher) openAtOlderBuild(ctx context.Context, e *endpoint) (retry bool, err error) {
	if w.exact && !w.initial && w.cursor == "" {
		w.byPrefix = true
	}
	if (!w.exact || w.byPrefix) && (!w.initial || w.cursor != "") {
		if retry, err = w.open(ctx, e, false); !w.initial || !errors.Is(err, ErrCursorTooOld) {
			return retry, err
		}
	}
	return !w.once && w.route.hasUntried(), fmt.Errorf("%w: this node's build can neither watch a single key nor send the state", ErrUpgradePending)
}

// followByListing is Mirror.follow for nodes up to level 6. It also serves if streams break, since it repeats only a page then. It fills
// a copy by a listing and by all changes since that began. Both run at the same time, so that a long listing does not make the watch
// fall behind.
func (m *Mirror) followByListing(complete chan<- error) error {
	next := newMirrorCopy()
	w, err := m.c.Watch(m.life, m.prefix)
	if err != nil {
		return err
	}
	defer w.Close()
	ctx, cancel := context.WithCancelCause(m.life)
	defer cancel(nil)
	var listing sync.WaitGroup
	defer listing.Wait()
	defer cancel(nil)
	listing.Go(func() {
		if err := m.list(ctx, next); err != nil {
			cancel(err)
			return
		}
		m.show(next, complete)
	})
	for {
		e, err := w.Next(ctx)
		if err == nil {
			err = m.apply(ctx, next, &e)
		}
		if failed := (*Error)(nil); err != nil && errors.As(context.Cause(ctx), &failed) {
			return failed // of the listing
		}
		if err != nil {
			return err
		}
	}
}

func (m *Mirror) list(ctx context.Context, next *mirrorCopy) error {
	for item, err := range m.c.List(ctx, ListOptions{Prefix: m.prefix}) {
		if err != nil {
			return err
		}
		next.put(&item)
	}
	return nil
}
