//go:build unix

package wholetest

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// revocationTime is what docs/security-reference.md promises.
const revocationTime = 5 * time.Second

// revokeDuringCut revokes a token while one node of a whole cluster gets no entries of the metadata group, and still reaches its leader.
// In time all nodes must refuse the token, and its watch must end. Whether or not the group has a majority, another token must work.
func (w *world) revokeDuringCut() bool {
	if !w.shape.tls || w.ruined || w.flipped != nil || len(w.filter((*node).present)) < 3 || !w.makeWhole() {
		return false
	}
	leader, _ := w.metaRoles()
	if leader == nil || len(w.filter((*node).present)) < 3 {
		return false
	}
	revoked, kept := w.addToken(leader), w.addToken(leader)
	if revoked == nil || kept == nil {
		return true
	}
	w.pass(revocationTime)
	behind := w.any(func(n *node) bool { return n.present() && n != leader })
	key := "revoked/" + revoked.ID
	app := w.clientWith(revoked, behind)
	defer app.Close()
	watcher, err := app.Watch(w.within(time.Minute), key, client.WatchKey())
	if err != nil {
		w.event("watch at %v: %v", behind, err)
		return true
	}
	defer watcher.Close()

	if w.rng.IntN(3) == 0 {
		w.event("the disk of %v hangs", behind)
		behind.disk.fsync.Store(int64(30 * time.Second))
		w.pass(between(w.rng, 0, 10*time.Second))
	} else {
		w.event("cut %v from %v, which leads the metadata group", behind, leader)
		w.cutBetween([]*node{behind}, []*node{leader})
		w.pass(between(w.rng, 6*time.Second, 12*time.Second)) // until then the node may not have noticed that it needs a relay
	}
	at := w.any((*node).running)
	err = at.admin.RevokeToken(w.within(patience), revoked.ID)
	revoked.maybeRevoked, revoked.revoked = true, err == nil
	w.event("revoke token %s at %v: %v", revoked.ID, at, err)
	if errors.Is(err, api.ErrNotFound) {
		w.fail("%v does not find the token %s", at, revoked.ID)
	}
	w.pass(revocationTime)
	for _, n := range w.filter((*node).running) {
		if err := w.useToken(revoked, n); revoked.revoked && !errors.Is(err, client.ErrUnauthorized) {
			w.fail("%v after the revocation, %v answers the token %s with %v", revocationTime, n, revoked.ID, err)
		}
		if err := w.useToken(kept, n); err != nil {
			w.fail("%v does not accept the valid token %s within a second: %v", n, kept.ID, err)
		}
	}
	if revoked.revoked {
		w.add("revocations during a cut or with a hung disk", 1)
		_, _ = leader.admin.Put(w.within(patience), key, nil)
		if e, err := watcher.Next(w.within(time.Second)); err == nil {
			w.fail("the watch of the revoked token %s gets %s at %v", revoked.ID, e.Key, behind)
		}
	}
	return true
}

// addToken creates a token that may read all keys. It returns nil if that fails.
func (w *world) addToken(at *node) *token {
	created, err := at.admin.CreateToken(w.within(patience), api.TokenRequest{Name: "app", ReadAll: true})
	w.event("create token %s at %v: %v", created.ID, at, err)
	if err != nil {
		return nil
	}
	t := &token{Token: created}
	w.tokens = append(w.tokens, t)
	return t
}

func (w *world) clientWith(t *token, at *node) *client.Client {
	return w.newClient(w.desk, client.Config{Nodes: []string{at.http()}, Direct: true, Token: t.Token.Token, MaxAttempts: 1})
}

// useToken sends a request that needs nothing but the token. One for the ring would wait for other nodes after a move.
func (w *world) useToken(t *token, at *node) error {
	c := w.clientWith(t, at)
	defer c.Close()
	if _, err := c.Tokens(w.within(time.Second)); !errors.Is(err, client.ErrForbidden) {
		return err
	}
	return nil // the node has found the token, and its rights
}
