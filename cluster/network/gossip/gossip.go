// Package gossip discovers the other nodes of the cluster. It spreads their addresses, whether they are alive, and the epoch of
// their cluster metadata. It is the only package that imports memberlist.
//
// All its information is a hint: it may be late, wrong, missing, or different on each node. Membership, placement and leadership
// come from raft. Without Config.Keys nothing is encrypted or authenticated, so the gossip port must be on a private network then.
//
// Nodes find each other, in any start order and after any downtime, if one of them reaches a known address of another. memberlist
// forgets dead nodes, so the rejoin loop keeps trying all known addresses without a live member. Members lists nodes of the own
// cluster and nodes without one. A node without a cluster may be found by several; Joinable lists only what Config.Join leads to.
//
// A node that returns with a new address while it is still considered alive is refused until its old entry is declared dead. If two
// processes have the same UUID, other nodes list the one that they heard of first; the second one learns it from DuplicateAddrs.
package gossip

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringkv/ringkv/internal/routine"
)

// ErrMetaTooLarge is returned when an encoded Meta exceeds memberlist's limit of 512 bytes.
var ErrMetaTooLarge = errors.New("gossip: metadata too large")

// updateWait limits how long notify waits until a new Meta was sent.
const updateWait = 100 * time.Millisecond

// Member is a node as known by gossip.
type Member struct {
	Meta
	Addr  string    // gossip address, ip:port
	Alive bool      // always true for this node
	Since time.Time // when this node saw Alive change
}

// Gossip is this node's gossip agent. Its methods may be called from any goroutine.
type Gossip struct {
	cfg      Config
	list     *memberlist.Memberlist
	listCfg  *memberlist.Config
	sockets  *limitedTransport
	keyring  *memberlist.Keyring // nil without encryption
	addr     string              // advertised gossip address
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	refusals refusals

	changed        chan struct{} // holds a token if OnChange must be called
	update         chan struct{} // holds a token if a new Meta must be sent
	membersChanged chan struct{} // holds a token if this node has no cluster, and another one has come or gone
	searched       chan struct{} // closed after the first round of the rejoin loop

	mu         sync.Mutex // guards the fields below; memberlist's callbacks lock it, so it must not be held when calling memberlist
	self       Meta
	encoded    []byte // encoding of self
	repeats    int    // calls of UpdateMeta that still send it
	members    map[string]Member
	answered   map[string]bool   // has the keys of the members that have answered at Config.Join; see Joinable
	refused    map[[16]byte]bool // clusters whose refusal was logged
	duplicates map[string]bool   // see DuplicateAddrs
	foreignAt  map[string]string // see ForeignJoins
}

// Start listens and starts the search for other nodes. It does not wait until one is found.
func Start(cfg Config) (*Gossip, error) {
	g, err := configure(cfg)
	if err != nil {
		return nil, err
	}
	if err := g.start(); err != nil {
		return nil, fmt.Errorf("gossip on %s: %w", g.cfg.Bind, err)
	}
	return g, nil
}

// configure returns a Gossip that has no sockets and no goroutines yet.
func configure(cfg Config) (*Gossip, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	g := &Gossip{
		cfg:            cfg,
		changed:        make(chan struct{}, 1),
		update:         make(chan struct{}, 1),
		membersChanged: make(chan struct{}, 1),
		searched:       make(chan struct{}),
		members:        make(map[string]Member),
		answered:       make(map[string]bool),
		refused:        make(map[[16]byte]bool),
		duplicates:     make(map[string]bool),
		foreignAt:      make(map[string]string),
	}
	if err := g.loadMeta(); err != nil {
		return nil, err
	}
	ml, err := g.listConfig()
	if err != nil {
		return nil, err
	}
	g.listCfg = ml
	return g, nil
}

func (g *Gossip) start() (err error) {
	if g.sockets, err = listen(g.cfg.Network, g.listCfg, g.cfg.StreamTimeout); err != nil {
		return err
	}
	g.listCfg.Transport = g.sockets
	g.ctx, g.cancel = context.WithCancel(context.Background())
	if g.list, err = memberlist.Create(g.listCfg); err != nil {
		g.cancel()
		_ = g.sockets.Shutdown()
		return err
	}
	g.addr = g.list.LocalNode().Address()
	g.wg.Go(g.notify)
	g.wg.Go(g.rejoin)
	return nil
}

// listConfig returns the configuration of memberlist.
func (g *Gossip) listConfig() (*memberlist.Config, error) {
	host, port, err := splitAddr(g.cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("gossip: bind address: %w", err)
	}
	ml := memberlist.DefaultLANConfig()
	ml.Name = g.self.name()
	// memberlist would treat a host name as "all interfaces".
	if ml.BindAddr, err = resolve(cmp.Or(host, "0.0.0.0")); err != nil {
		return nil, fmt.Errorf("gossip: bind address: %w", err)
	}
	ml.BindPort = port
	ml.AdvertisePort = port
	if g.cfg.Advertise != "" && g.cfg.Network == nil { // the sockets of a test have no names, and advertise themselves
		ml.AdvertiseAddr, ml.AdvertisePort, err = resolveAdvertise(g.cfg.Advertise, port)
		if err != nil {
			return nil, fmt.Errorf("gossip: advertised address: %w", err)
		}
	}
	ml.TCPTimeout = g.cfg.StreamTimeout
	ml.ProbeInterval, ml.ProbeTimeout = g.cfg.ProbeInterval, g.cfg.ProbeInterval/2
	ml.GossipInterval = g.cfg.GossipInterval
	ml.PushPullInterval = g.cfg.SyncInterval
	ml.GossipToTheDeadTime = g.cfg.ForgetDeadAfter
	ml.DeadNodeReclaimTime = g.cfg.ProbeInterval // accept a dead node that returns with a new address, as containers do
	ml.EnableCompression = false                 // not worth it for small messages
	d := delegate{g}
	ml.Delegate, ml.Events, ml.Alive, ml.Merge, ml.Conflict = d, d, d, d, d
	ml.Logger = newLogger(g.cfg.Logger, &g.refusals)
	if len(g.cfg.Keys) > 0 {
		if ml.Keyring, err = memberlist.NewKeyring(g.cfg.Keys, g.cfg.Keys[0]); err != nil {
			return nil, fmt.Errorf("gossip: keys: %w", err)
		}
		g.keyring = ml.Keyring
		ml.GossipVerifyIncoming, ml.GossipVerifyOutgoing = !g.cfg.AcceptPlain, !g.cfg.SendPlain
	}
	return ml, nil
}

// Addr returns the advertised gossip address.
func (g *Gossip) Addr() string {
	return g.addr
}

// Searched is closed after all addresses known at the start were tried.
func (g *Gossip) Searched() <-chan struct{} { return g.searched }

// Members returns all known nodes of the cluster, including this one, ordered by UUID. Dead ones are listed for a day.
func (g *Gossip) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	list := make([]Member, 0, len(g.members))
	for _, m := range g.members {
		if !g.isForeign(m.Meta) { // members seen before this node joined a cluster may be foreign
			list = append(list, m)
		}
	}
	slices.SortFunc(list, func(a, b Member) int { return bytes.Compare(a.UUID[:], b.UUID[:]) })
	return list
}

// HasMember reports whether one of Members matches, without the cost of that list. match must not call g.
func (g *Gossip) HasMember(match func(Member) bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		if match(m) && !g.isForeign(m.Meta) {
			return true
		}
	}
	return false
}

// UpdateMeta calls Config.Meta. If the result has changed, or Repeat was called lately, it sends it to other nodes in the background.
// After an error the old Meta stays in use.
func (g *Gossip) UpdateMeta() error {
	if err := g.loadMeta(); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.repeats > 0 {
		g.repeats--
		routine.Signal(g.update)
	}
	routine.Signal(g.changed)
	return nil
}

// metaRepeats is how many calls of UpdateMeta send the same Meta. Each reaches every node, so they must not go on for ever.
const metaRepeats = 3

// Repeat has the next calls of UpdateMeta say that this node is alive. Nodes that could not reach it may take it for dead.
func (g *Gossip) Repeat() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.repeats = metaRepeats
}

// loadMeta calls Config.Meta and stores the result if it is valid.
func (g *Gossip) loadMeta() error {
	m := g.cfg.Meta()
	b, err := m.append(nil)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case m.UUID == [16]byte{}:
		return errors.New("gossip: a node needs a UUID")
	case g.encoded != nil && m.UUID != g.self.UUID:
		return errors.New("gossip: a node cannot change its UUID")
	}
	if !bytes.Equal(g.encoded, b) {
		g.repeats = metaRepeats
	}
	g.self, g.encoded = m, b
	return nil
}

// Leave announces that this node stops on purpose. It waits until that was sent, or for timeout. It also stops the rejoin loop and
// calls of OnChange. Close must follow.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.cancel() // stops UpdateNode, which panics after memberlist has removed this node
	return g.list.Leave(timeout)
}

// Close stops without an announcement, so other nodes must detect it. It returns after all goroutines have ended.
func (g *Gossip) Close() error {
	g.cancel()
	err := g.list.Shutdown()
	g.wg.Wait()
	return err
}

// notify does the work that memberlist's callbacks must not do under its locks.
func (g *Gossip) notify() {
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.changed:
			g.cfg.OnChange()
		case <-g.update:
			// An error means that the update was not sent within updateWait. It stays queued.
			_ = g.list.UpdateNode(updateWait)
		}
	}
}

func splitAddr(addr string) (host string, port int, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("port %q: %w", p, err)
	}
	return host, int(n), nil
}

// resolveAdvertise converts host or host:port into the IP address and port that memberlist needs.
func resolveAdvertise(addr string, port int) (string, int, error) {
	host := addr
	if h, p, err := splitAddr(addr); err == nil {
		host, port = h, p
	}
	ip, err := resolve(host)
	return ip, port, err
}

// resolve returns host if it is an IP address, else the one of its addresses that pickOwn selects.
func resolve(host string) (string, error) {
	if net.ParseIP(host) != nil {
		return host, nil
	}
	ips, err := net.LookupIP(host)
	if err != nil {
		return "", err
	}
	local, _ := net.InterfaceAddrs() // without them the first address is used
	return pickOwn(ips, local).String(), nil
}

// pickOwn returns the first of ips that belongs to this machine, else the first: containers can share a name. IPv6 addresses count only
// if there is no IPv4 address.
func pickOwn(ips []net.IP, local []net.Addr) net.IP {
	if v4 := slices.DeleteFunc(slices.Clone(ips), func(ip net.IP) bool { return ip.To4() == nil }); len(v4) > 0 {
		ips = v4
	}
	isOwn := func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(local, func(a net.Addr) bool {
			own, ok := a.(*net.IPNet)
			return ok && own.IP.Equal(ip)
		})
	}
	return ips[max(0, slices.IndexFunc(ips, isOwn))]
}
