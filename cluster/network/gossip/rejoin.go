package gossip

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/routine"
)

// keepDead is how long a dead member is listed and tried at its last address.
const keepDead = 24 * time.Hour

// rejoin tries all addresses without a live member until the node stops. memberlist forgets dead nodes, so two halves of a cluster
// would never find each other again after a long network partition. A node often becomes alive only in the second round: in the
// first one each side learns that the other considered it dead, and refutes it.
func (g *Gossip) rejoin() {
	pause := g.cfg.RejoinMin
	missing := -1 // number of addresses without a live member in the last round
	for {
		now := g.search(missing < 0)
		if missing < 0 {
			close(g.searched)
		}
		if now != missing { // something changed, so the next round is soon
			pause = g.cfg.RejoinMin
		}
		missing = now
		if !g.awaitRound(pause/2 + rand.N(pause)) {
			return
		}
		pause = min(2*pause, g.cfg.RejoinMax)
	}
}

// awaitRound waits for pause, and returns false if the node stops. The pause ends early if another node may be at an address of
// Config.Join now.
func (g *Gossip) awaitRound(pause time.Duration) bool {
	least := g.cfg.RejoinMin / 2
	if !routine.Sleep(g.ctx, least) {
		return false
	}
	select {
	case <-g.ctx.Done():
		return false
	case <-g.membersChanged:
	case <-time.After(pause - least):
	}
	return true
}

// search tries all known addresses without a live member and returns their number. The start of the node waits for the first search, so
// that one skips askWho, except where mustIdentify requires it.
func (g *Gossip) search(first bool) int {
	g.forgetDead()
	try := g.exchangeWithMember
	if first {
		try = g.exchange
	}
	var missing atomic.Int64
	g.forEach(g.knownAddrs(), func(addr string) {
		foreign := ""
		switch {
		case g.mustIdentify(addr):
			if !g.identify(addr) {
				missing.Add(1)
			}
		case !g.isAlive(addr):
			missing.Add(1)
			foreign = g.join(addr, try)
		}
		g.noteForeign(addr, foreign)
	})
	return int(missing.Load())
}

// ForeignJoins returns the addresses of Config.Join that led to another cluster when they were last tried, each with the ip:port that
// answered. A cluster with other Keys is not recognized.
func (g *Gossip) ForeignJoins() map[string]string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.foreignAt)
}

// noteForeign records the result of join for ForeignJoins.
func (g *Gossip) noteForeign(addr, foreign string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.foreignAt, addr)
	if foreign != "" && slices.Contains(g.cfg.Join, addr) {
		g.foreignAt[addr] = foreign
	}
}

// maxConcurrent is how many addresses are tried at the same time. An unreachable one takes a StreamTimeout, and after a move of all
// nodes most known addresses are unreachable.
const maxConcurrent = 16

// forEach calls try for every address, concurrently, and returns after the last call.
func (g *Gossip) forEach(addrs []string, try func(addr string)) {
	var tries errgroup.Group
	tries.SetLimit(maxConcurrent)
	for _, addr := range addrs {
		tries.Go(func() error {
			if g.ctx.Err() == nil {
				try(addr)
			}
			return nil
		})
	}
	_ = tries.Wait() // never an error
}

// join calls try for the other nodes at addr. It returns the ip:port of one that belongs to another cluster, or "".
func (g *Gossip) join(addr string, try func(at string) error) (foreign string) {
	found, err := g.lookup(addr)
	if err != nil {
		g.logUnreachable(addr, err)
	}
	for _, at := range found {
		if err := try(at); err != nil {
			g.logUnreachable(addr, err)
			if strings.Contains(err.Error(), errForeign.Error()) { // memberlist keeps only the text
				foreign = at
			}
		}
	}
	return foreign
}

// exchange exchanges the full state with the node at an ip:port.
func (g *Gossip) exchange(at string) error {
	_, err := g.list.Join([]string{at})
	return err
}

// exchangeWithMember exchanges the full state only with a node that has a cluster. An empty node that was sent here dials this node
// itself. Any other would stay in the list for ever, because memberlist cannot drop a node that answers.
func (g *Gossip) exchangeWithMember(at string) error {
	who, err := g.askWho(at)
	i := slices.IndexFunc(who, func(m Member) bool { return m.hasCluster() })
	if i < 0 {
		return err
	}
	err = g.exchangeWith(who[i], at)
	if len(who) == 1 && g.foreign(who[0].Meta) { // the exchange succeeds if that node has heard of this one while it had no cluster
		return errForeign
	}
	return err
}

func (g *Gossip) logUnreachable(addr string, err error) {
	if cause, due := g.refusals.explain(err.Error(), addr); due {
		g.cfg.Logger.Warn(cause, "addr", addr)
	} else {
		g.cfg.Logger.Debug("gossip address not reachable", "addr", addr, "error", err)
	}
}

// lookup is lookupAll without this node's own address: a name may stand for all nodes.
func (g *Gossip) lookup(addr string) ([]string, error) {
	found, err := g.lookupAll(addr)
	return slices.DeleteFunc(found, func(at string) bool { return at == g.Addr() }), err
}

// lookupAll returns the ip:port addresses for addr. memberlist must not get host names: it would wait for a name server that does not
// respond, even while the node stops.
func (g *Gossip) lookupAll(addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(g.ctx, g.cfg.StreamTimeout)
	defer cancel()
	found, err := g.cfg.Resolver.LookupHost(ctx, host)
	for i, ip := range found {
		found[i] = net.JoinHostPort(ip, port)
	}
	return found, err
}

// knownAddrs returns the addresses of Config.Join, Config.KnownAddrs and dead members, without duplicates. It leaves out nodes that were
// never admitted: if they return, they find the cluster by their own Config.Join.
func (g *Gossip) knownAddrs() []string {
	all := slices.Concat(g.cfg.Join, g.cfg.KnownAddrs())
	for _, m := range g.Members() {
		if !m.Alive && m.Node != 0 {
			all = append(all, m.Addr)
		}
	}
	seen := map[string]bool{"": true}
	return slices.DeleteFunc(all, func(addr string) bool {
		repeated := seen[addr]
		seen[addr] = true
		return repeated
	})
}

// isAlive reports whether addr leads only to this node, or to another member that is alive.
func (g *Gossip) isAlive(addr string) bool {
	alive := map[string]bool{g.Addr(): true}
	for _, m := range g.Members() {
		if m.Alive {
			alive[m.Addr] = true
		}
	}
	if alive[addr] {
		return true
	}
	found, err := g.lookup(addr)
	return err == nil && (len(found) == 0 || slices.ContainsFunc(found, func(at string) bool { return alive[at] }))
}

// forgetDead removes members that have been dead for keepDead.
func (g *Gossip) forgetDead() {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.members, func(_ string, m Member) bool { return !m.Alive && time.Since(m.Since) > keepDead })
}
