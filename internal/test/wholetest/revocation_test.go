//go:build unix

package wholetest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

func securedScript(t *testing.T, nodes, replicas int, play func(*world)) {
	playScript(t, shape{
		seed: 1, nodes: nodes, replicas: replicas, partitions: 4, expect: true, threads: 1, tls: true,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
	}, play)
}

// newAppToken creates a token for all keys, and returns a client that uses it at one node.
func (w *world) newAppToken(at *node) (api.Token, *client.Client) {
	token, err := w.nodes[0].admin.CreateToken(w.within(patience), api.TokenRequest{Name: "app", ReadAll: true, WriteAll: true})
	w.must(err)
	w.pass(3 * time.Second)
	return token, w.newClient(w.desk, client.Config{Nodes: []string{at.http()}, Direct: true, Token: token.Token, MaxAttempts: 1})
}

// metaRoles returns the leader of the metadata group, and a node without a vote there.
func (w *world) metaRoles() (leader, learner *node) {
	for _, n := range w.filter(func(n *node) bool { return n.running() && n.process.isMember() }) {
		for _, g := range n.process.node.Load().Stats(w.within(patience)).Groups {
			switch {
			case g.Partition != ring.MetaPartition:
			case g.Role == "leader":
				leader = n
			case g.Role == "learner":
				learner = n
			}
		}
	}
	return leader, learner
}

// The watcher pauses once, and then reads as fast as changes come. So its queue on the node is never empty and never full.
func TestWatchWithBacklogEndsWithItsToken(t *testing.T) {
	securedScript(t, 1, 1, func(w *world) {
		const pause = 100 * time.Millisecond
		token, app := w.newAppToken(w.nodes[0])
		watcher, err := app.Watch(w.within(patience), "doc/")
		w.must(err)
		defer watcher.Close()

		ctx, cancel := context.WithCancel(w.t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer cancel()
		writer.Go(func() {
			for tick := time.Tick(pause); ctx.Err() == nil; <-tick {
				_, _ = w.nodes[0].admin.Put(ctx, fmt.Sprint("doc/", w.now().Milliseconds()), []byte(strings.Repeat("x", 16<<10)))
			}
		})
		w.pass(8 * time.Second)

		w.must(w.nodes[0].admin.RevokeToken(w.within(patience), token.ID))
		revoked, newest := w.now(), time.Duration(0)
		for tick := time.Tick(pause); w.now() < revoked+30*time.Second; <-tick {
			e, err := watcher.Next(w.within(patience))
			if err != nil {
				w.event("the watch ends: %v", err)
				break
			}
			ms, _ := strconv.Atoi(strings.TrimPrefix(e.Key, "doc/"))
			newest = max(newest, time.Duration(ms)*time.Millisecond)
		}
		if newest > revoked+revocationTime {
			w.fail("the revoked token has read a value that was written %v after the revocation", (newest - revoked).Round(time.Second))
		}
	})
}

// refusesInTime revokes the token of app at a node, and requires that app is refused in time.
func (w *world) refusesInTime(app *client.Client, token api.Token, at *node) {
	w.must(at.admin.RevokeToken(w.within(patience), token.ID))
	w.pass(revocationTime)
	if _, err := app.Put(w.within(patience), "k", []byte("v")); !errors.Is(err, client.ErrUnauthorized) {
		w.fail("%v after the revocation, a put: %v, want ErrUnauthorized", revocationTime, err)
	}
}

// The metadata group has one voter, so no other leader can help the node that is cut from it. The node reaches it through a relay.
func TestNodeThatGetsNoMetadataFollowsTokensAndIsReported(t *testing.T) {
	securedScript(t, 3, 1, func(w *world) {
		leader, learner := w.metaRoles()
		old, oldApp := w.newAppToken(learner)
		w.cutBetween([]*node{leader}, []*node{learner})
		w.pass(10 * time.Second)
		w.refusesInTime(oldApp, old, leader)

		created, err := learner.admin.CreateToken(w.within(patience), api.TokenRequest{Name: "app", WriteAll: true})
		w.must(err)
		w.pass(2 * time.Second)
		app := w.clientWith(&token{Token: created}, learner)
		if _, err := app.Put(w.within(patience), "k", nil); err != nil {
			w.fail("a token that was created during the cut: %v", err)
		}
		if listed, err := learner.process.node.Load().AccessTokens().List(time.Now()); err != nil || len(listed) != 1 || listed[0].ID != created.ID {
			w.fail("%v lists %+v, %v; want only %s", learner, listed, err, created.ID)
		}
		w.refusesInTime(app, created, learner)

		w.pass(10 * time.Second)
		h, err := leader.admin.Health(w.within(patience))
		w.must(err)
		if len(h.Problems) != 2 || h.Problems[0].Code != "no_connection" || h.Problems[1].Code != "metadata_behind" || h.Problems[1].Subject != learner.name {
			w.fail("%v gets no metadata, and health says %+v", learner, h)
		}
		w.makeWhole()
	})
}

// The node's disk hangs. It forwards requests to the leaders, but applies nothing.
func TestRevocationReachesNodeWithHungDisk(t *testing.T) {
	securedScript(t, 3, 3, func(w *world) {
		hung := w.nodes[2]
		token, app := w.newAppToken(hung)
		hung.disk.fsync.Store(int64(40 * time.Second))
		for _, key := range w.probeKeys() {
			_, _ = w.nodes[0].admin.Put(w.within(patience), key, nil)
		}
		w.pass(10 * time.Second)
		w.refusesInTime(app, token, w.nodes[0])
		w.mendDisks()
		w.pass(40 * time.Second)
	})
}

// The node has learned of a revocation only by asking. It must not forget that, nor wait for a leader in any request.
func TestTokensWorkWithoutAMajorityOfTheMetadata(t *testing.T) {
	securedScript(t, 3, 1, func(w *world) {
		leader, learner := w.metaRoles()
		revoked, kept := w.addToken(leader), w.addToken(leader)
		w.cutBetween([]*node{leader}, []*node{learner})
		w.pass(10 * time.Second)
		w.must(leader.admin.RevokeToken(w.within(patience), revoked.ID))
		w.pass(revocationTime)
		w.kill(leader, true)
		for range 10 {
			w.pass(1500 * time.Millisecond)
			began := w.now()
			keptErr, revokedErr := w.useToken(kept, learner), w.useToken(revoked, learner)
			if took := w.now() - began; keptErr != nil || !errors.Is(revokedErr, client.ErrUnauthorized) || took > 100*time.Millisecond {
				w.fail("in %v, the valid token gets %v and the revoked one %v", took, keptErr, revokedErr)
			}
		}
	})
}

// The node without a vote is cut from the leader of the metadata group, and reaches the other voters. One of them must take over.
func TestNodeWithOneCutLinkFollowsThePlacement(t *testing.T) {
	securedScript(t, 4, 3, func(w *world) {
		leader, learner := w.metaRoles()
		token, app := w.newAppToken(learner)
		w.cutBetween([]*node{leader}, []*node{learner})
		w.pass(15 * time.Second)
		w.refusesInTime(app, token, leader)
		_, err := leader.admin.DrainNode(w.within(patience), learner.name)
		w.must(err)
		err = w.await(func() error {
			moves, err := leader.admin.Moves(w.within(patience))
			if len(moves) > 0 {
				return fmt.Errorf("moves: %+v", moves)
			}
			return err
		})
		w.event("the drain: %v", err)
		w.kill(learner, false)
		w.start(learner)
		if err = errors.Join(err, w.await(func() error { return w.checkReady(learner) })); err != nil {
			w.fail("after %v: %v", bound, err)
		}
	})
}

// Followers apply each change of the metadata a moment after their leader. That must not make them copy all its tokens.
func TestFollowersThatKeepUpCopyNoTokens(t *testing.T) {
	securedScript(t, 4, 3, func(w *world) {
		const tokens, tokenBytes = 1000, 1000
		leader, learner := w.metaRoles()
		create := func(i int) error {
			rights := meta.Token{Name: "app", Read: []string{strings.Repeat("p", tokenBytes)}}
			_, err := leader.process.node.Load().AccessTokens().Create(w.t.Context(), sha256.Sum256(fmt.Append(nil, i)), rights, 0)
			return err
		}
		var creators errgroup.Group
		for i := range tokens {
			creators.Go(func() error { return create(i) })
		}
		w.must(creators.Wait())
		w.pass(3 * time.Second)
		learner.disk.fsync.Store(int64(50 * time.Millisecond))
		before := leader.process.host.Sent()
		for i := range 100 {
			w.must(create(tokens + i))
			w.pass(40 * time.Millisecond)
		}
		if sent := leader.process.host.Sent() - before; sent > tokens*tokenBytes {
			w.fail("for 100 new tokens the leader has sent %d bytes, more than all tokens take", sent)
		}
	})
}
