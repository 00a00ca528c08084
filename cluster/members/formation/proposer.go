package formation

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
	"uuid"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// InvitationDelay is how long empty nodes listen for an invitation before they form a cluster (see transport.Invitation). It covers the
// longest pause between two dials of a member, and a lost SYN.
const InvitationDelay = 2500 * time.Millisecond

const (
	// turnDelay is how much longer a node waits before it proposes than the node with the next lower UUID: two proposals at once
	// hinder each other.
	turnDelay = 2 * time.Second
	// othersDelay is how long enough nodes wait for the missing ones, which may belong to a cluster already.
	othersDelay = 3 * time.Second
	// resolveDelay is how long after its start a node waits for names in Join that do not resolve.
	resolveDelay = 3 * time.Second
	minRetry     = time.Second // after a proposal that failed
	maxRetry     = 8 * time.Second
)

// proposer is what a node remembers between its proposals.
type proposer struct {
	bootstrap.Proposer
	located   bool      // it is known which address in Join is this node's own
	enough    time.Time // since when enough nodes are found
	notBefore time.Time // of the next proposal
	retry     time.Duration
	logs      logLimit
}

// Step does what is next on the way to a new cluster. It returns the State of the new cluster once that is formed with this node as
// one of the first members, else nil. Only one goroutine may call it.
//
// Without Config.Expect the node proposes nothing. It may still be a first member, if it had Expect at an earlier start.
func (f *Formation) Step(ctx context.Context) *meta.State {
	if s := f.own(); s != nil {
		return s
	}
	if f.cfg.Expect == 0 {
		if f.promised && f.KnownCluster() != "" {
			f.askFormed(ctx)
		}
		return f.own()
	}
	if !f.proposer.located {
		me, sure := f.locate(ctx)
		if f.proposer.located = sure; !sure && time.Since(f.cfg.StartTime) < resolveDelay {
			return nil // a name that does not resolve yet may be this node's own
		}
		f.node.Store(&me)
	}
	me := f.node.Load()
	if err := bootstrap.CheckExpect(f.cfg.Expect, len(me.Settings.Join)); err != nil {
		if f.proposer.located {
			f.cfg.Fail(err)
		}
		return nil
	}
	if f.KnownCluster() != "" {
		f.askFormed(ctx)
		return f.own()
	}
	if !f.mayPropose(me) {
		return nil
	}
	if err := f.propose(ctx, *me); err != nil {
		p := &f.proposer
		p.retry = min(max(2*p.retry, minRetry), maxRetry)
		p.notBefore = time.Now().Add(p.retry/2 + rand.N(p.retry))
		if ctx.Err() == nil && p.logs.due("propose") {
			f.cfg.Logger.Info("no cluster formed yet", "reason", err)
		}
	}
	return f.own()
}

// mayPropose reports whether enough nodes are found and it is this node's turn.
func (f *Formation) mayPropose(me *bootstrap.Node) bool {
	own := f.uuid()
	lower, names := 0, []string{f.cfg.Name}
	for _, m := range f.others() {
		names = append(names, m.Name)
		if bytes.Compare(m.UUID[:], own[:]) < 0 {
			lower++
		}
	}
	p := &f.proposer
	if len(names) < f.cfg.Expect {
		p.enough = time.Time{}
		if p.logs.due("wait") {
			slices.Sort(names)
			f.cfg.Logger.Info("waiting for more nodes to form a cluster with, or for a cluster to join",
				"expect", f.cfg.Expect, "found", names, "join", me.Settings.Join, "advertised", me.JoinRequest.Peer)
		}
		return false
	}
	now := time.Now()
	if p.enough.IsZero() {
		p.enough = now
	}
	wait := InvitationDelay + time.Duration(lower)*turnDelay
	if len(names) < len(me.Settings.Join) {
		wait += othersDelay
	}
	return now.Sub(p.enough) >= wait && !now.Before(p.notBefore)
}

func (f *Formation) uuid() uuid.UUID {
	id, _ := uuid.Parse(f.cfg.Identity().UUID) // a node without a valid one has the lowest
	return id
}

// others are the other nodes that Join leads to, and that gossip believes to be alive.
func (f *Formation) others() []gossip.Member {
	own := f.uuid()
	return slices.DeleteFunc(f.cfg.Members(), func(m gossip.Member) bool {
		return !m.Alive || m.Peer == "" || m.UUID == own
	})
}

// propose makes one proposal, to its end.
func (f *Formation) propose(ctx context.Context, me bootstrap.Node) error {
	var q bootstrap.Request
	err := f.changeRecord(ctx, func(r bootstrap.Record) (next bootstrap.Record, changed bool) {
		next, q = f.proposer.Start(me, r)
		return next, true
	})
	for err == nil {
		replies := f.askAll(ctx, q)
		if q.Step == bootstrap.Formed {
			return nil
		}
		if err := checkPeerAddresses(replies); err != nil {
			return err
		}
		q, err = f.proposer.Next(q, replies, uuid.New().String())
	}
	return err
}

// checkPeerAddresses returns an error if two voters have the same peer address. As members they could not both be reached.
func checkPeerAddresses(replies []bootstrap.Reply) error {
	seen := make(map[string]meta.JoinRequest)
	for _, r := range replies {
		n := r.JoinRequest
		if other, ok := seen[n.Peer]; ok && other.UUID != n.UUID {
			return fmt.Errorf("nodes %q and %q both have the peer address %s; give each its own --advertise", other.Name, n.Name, n.Peer)
		}
		seen[n.Peer] = n
	}
	return nil
}

// askFormed asks whether the cluster that other nodes belong to was formed with this node as one of the first members.
func (f *Formation) askFormed(ctx context.Context) {
	for _, r := range f.askAll(ctx, bootstrap.Request{Step: bootstrap.Query, Name: f.cfg.Name}) {
		if r.Formed && f.isMemberOf(r.State) {
			_, _ = f.vote(ctx, bootstrap.Request{Step: bootstrap.Formed, State: r.State}) // the next step asks again
			return
		}
	}
}

// askAll sends a request to all nodes, this one included, and returns the replies that come in time.
func (f *Formation) askAll(ctx context.Context, q bootstrap.Request) []bootstrap.Reply {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	var (
		mu      sync.Mutex // guards replies
		replies []bootstrap.Reply
		wg      sync.WaitGroup
	)
	add := func(name string, r bootstrap.Reply, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			replies = append(replies, r)
			return
		}
		f.cfg.Logger.Debug("ask to form a cluster", "node", name, "step", q.Step, "err", err)
	}
	for _, m := range f.others() {
		wg.Go(func() {
			r, err := f.askNode(ctx, m.Peer, q)
			add(m.Name, r, err)
		})
	}
	r, err := f.vote(ctx, q)
	add(f.cfg.Name, r, err)
	wg.Wait()
	for _, r := range replies {
		if d := r.Differs; d != nil && f.proposer.logs.due(r.JoinRequest.Name+d.Setting) {
			f.warnDifference(r.JoinRequest.Name, d.Setting, d.Asker, d.Voter)
		}
	}
	return replies
}
