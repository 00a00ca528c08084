package gossip

import (
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringkv/ringkv/internal/routine"
)

// delegate implements memberlist's callbacks. memberlist holds its own locks during a callback, so they only lock g.mu for a short time
// and leave other work to the goroutines of Gossip.
type delegate struct{ g *Gossip }

func (d delegate) NodeMeta(int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.encoded
}

// LocalState names this node in the exchanges of a join, for askWho.
func (d delegate) LocalState(join bool) []byte {
	if !join {
		return nil
	}
	return []byte(d.g.listCfg.Name)
}

func (delegate) NotifyMsg([]byte)                {}
func (delegate) GetBroadcasts(_, _ int) [][]byte { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}

func (d delegate) NotifyJoin(n *memberlist.Node)   { d.g.observe(n, true) }
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.g.observe(n, true) }
func (d delegate) NotifyLeave(n *memberlist.Node)  { d.g.observe(n, false) }

// observe records a change that memberlist detected.
func (g *Gossip) observe(n *memberlist.Node, alive bool) {
	meta, err := decodeMeta(n.Meta)
	if err != nil {
		return // NotifyAlive has refused it
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	next := Member{Meta: meta, Addr: n.Address(), Alive: alive, Since: time.Now()}
	if old, ok := g.members[n.Name]; ok && old.Alive == alive {
		next.Since = old.Since
	} else if !g.self.hasCluster() {
		routine.Signal(g.membersChanged)
	}
	g.members[n.Name] = next
	routine.Signal(g.changed)
}

var errForeign = errors.New("node belongs to another cluster")

// NotifyAlive refuses a node of another cluster and one with invalid metadata.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	meta, err := decodeMeta(n.Meta)
	if err != nil {
		return err
	}
	if meta.name() != n.Name {
		return fmt.Errorf("%w: name and UUID differ", errMalformed)
	}
	if d.g.foreign(meta) {
		d.g.logForeign(meta, n.Address())
		d.g.noteForeignMember(meta)
		return errForeign
	}
	return nil
}

// noteForeignMember takes a node out of Members that had no cluster when this node heard of it, and has joined another one since.
func (g *Gossip) noteForeignMember(meta Meta) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m, ok := g.members[meta.name()]; ok {
		m.Meta = meta
		g.members[meta.name()] = m
		routine.Signal(g.changed)
	}
}

// NotifyMerge refuses a state exchange if all its nodes belong to another cluster. A node that is not a member yet may know nodes
// of two clusters; NotifyAlive then accepts the right ones.
func (d delegate) NotifyMerge(nodes []*memberlist.Node) error {
	var last *Meta
	for _, n := range nodes {
		meta, err := decodeMeta(n.Meta)
		if err != nil {
			continue
		}
		if !d.g.foreign(meta) {
			return nil
		}
		last = &meta
		d.g.logForeign(meta, n.Address())
	}
	if last != nil {
		return errForeign
	}
	return nil
}

func (g *Gossip) foreign(m Meta) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.isForeign(m)
}

// isForeign reports whether m belongs to another cluster than this node. The caller holds mu.
func (g *Gossip) isForeign(m Meta) bool {
	return m.hasCluster() && g.self.hasCluster() && m.Cluster != g.self.Cluster
}

// maxForeign limits the clusters whose refusal is logged.
const maxForeign = 64

func (g *Gossip) logForeign(m Meta, addr string) {
	g.mu.Lock()
	isNew := !g.refused[m.Cluster] && len(g.refused) < maxForeign
	if isNew {
		g.refused[m.Cluster] = true
	}
	own := g.self.Cluster
	g.mu.Unlock()
	if isNew {
		g.cfg.Logger.Warn("refused the gossip of another cluster; a node joins only with an empty data directory",
			"addr", addr, "name", m.Name, "cluster", hex.EncodeToString(m.Cluster[:]), "own", hex.EncodeToString(own[:]))
	}
}
