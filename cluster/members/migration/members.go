package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// probeTimeout is how long a member may take to accept a connection and to answer. A machine that is gone delays a start by that.
	probeTimeout = 5 * time.Second
	probePause   = 500 * time.Millisecond
	warnInterval = 15 * time.Second
)

// awaitOldMembers returns when no member answers below feature.Oldest. state is nil if the node was stopped before it had stored one, or
// has lost it. Members may join or move during a wait, so each wait is followed by a new search.
func (c *Config) awaitOldMembers(ctx context.Context, state *meta.State) error {
	for {
		members, err := c.otherMembers(ctx, state)
		if err != nil {
			return err
		}
		waited, err := c.awaitStop(ctx, members)
		if err != nil || !waited {
			return err
		}
	}
}

// otherMembers returns the members beside this node, once for each of their addresses. The state lacks those that have joined or moved
// while this node was down. After its start the node would find them by gossip, and stop them. So it looks there too.
func (c *Config) otherMembers(ctx context.Context, state *meta.State) ([]meta.Node, error) {
	var members []meta.Node
	if state != nil {
		members = slices.Clone(state.Present())
	}
	gossiped, err := c.gossipedMembers(ctx, state)
	if err != nil {
		return nil, err
	}
	for _, g := range gossiped {
		if !slices.ContainsFunc(members, func(m meta.Node) bool { return m.UUID == g.UUID && m.Peer == g.Peer }) {
			members = append(members, g)
		}
	}
	return slices.DeleteFunc(members, func(m meta.Node) bool { return m.UUID == c.Identity.UUID }), nil
}

// gossipedMembers gossips only for one search, so that the members do not take a node that waits for one that runs.
func (c *Config) gossipedMembers(ctx context.Context, state *meta.State) (members []meta.Node, err error) {
	cfg := c.Gossip
	cfg.KnownAddrs = func() []string { return membership.GossipAddrs(state, c.Identity.Node) }
	g, err := gossip.Start(cfg)
	if err != nil {
		return nil, fmt.Errorf("listen for gossip (--gossip): %w", err)
	}
	select {
	case <-g.Searched():
	case <-ctx.Done():
	}
	for _, m := range g.Members() {
		if m.Node != 0 {
			members = append(members, meta.Node{Name: m.Name, UUID: uuid.UUID(m.UUID).String(), Peer: m.Peer})
		}
	}
	return members, g.Close()
}

// awaitStop returns when none of the members answers below feature.Oldest, and reports whether one did. Members that wait here too do not
// listen yet, so they do not wait for each other.
func (c *Config) awaitStop(ctx context.Context, members []meta.Node) (waited bool, err error) {
	var named []string // in the last warning
	var warned time.Time
	for {
		old := c.findOldMembers(ctx, members)
		if ctx.Err() != nil { // the probes have failed for that reason, and prove nothing
			return false, context.Cause(ctx)
		}
		if len(old) == 0 {
			return named != nil, nil
		}
		if !slices.Equal(old, named) || time.Since(warned) > warnInterval {
			named, warned = old, time.Now()
			c.Logger.Warn("waiting to migrate, because members with an older build still run: stop them, and start them with this build and "+
				"--migrate; the data directory is unchanged, so you can also stop this node and start its old build", "members", old)
		}
		routine.Sleep(ctx, probePause)
	}
}

// findOldMembers describes the members that may run below feature.Oldest.
func (c *Config) findOldMembers(ctx context.Context, members []meta.Node) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	old := make([]string, len(members))
	router.FanOut(len(members), func(i int) {
		m := members[i]
		found, err := transport.Probe(ctx, c.Peers, m.Peer)
		switch {
		case errors.Is(err, transport.ErrNoNode):
		case errors.Is(err, context.DeadlineExceeded):
			old[i] = fmt.Sprintf("%s at %s accepts connections, but does not answer", m.Name, m.Peer)
		case err != nil:
			old[i] = fmt.Sprintf("%s at %s does not tell its feature level: %v", m.Name, m.Peer, err)
		case isOldMember(found, c.Identity.ClusterID, members):
			old[i] = fmt.Sprintf("%s at %s runs at feature level %d", m.Name, m.Peer, found.Level)
		}
	})
	return slices.DeleteFunc(old, func(text string) bool { return text == "" })
}

// isOldMember reports whether a node is below feature.Oldest, and may be one of the members. Their former addresses may belong to other
// clusters or to empty nodes now.
func isOldMember(found transport.Probed, cluster string, members []meta.Node) bool {
	if found.Level == 0 {
		return slices.ContainsFunc(members, func(m meta.Node) bool { return m.UUID == found.UUID })
	}
	return found.Level < feature.Oldest && (found.Cluster == "" || found.Cluster == cluster)
}
