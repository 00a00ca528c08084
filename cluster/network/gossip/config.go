package gossip

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/ringkv/ringkv/internal/network"
)

// Config configures a Gossip. Zero fields get their defaults.
type Config struct {
	// Bind is the host:port to listen on, with UDP and TCP. Port 0 selects a free port. Required.
	Bind string
	// Advertise is the address sent to other nodes, host or host:port. Default: Bind, or a private address of this machine if Bind is
	// 0.0.0.0.
	Advertise string
	// Meta returns this node's metadata for other nodes. It is called by Start and UpdateMeta. Required.
	Meta func() Meta
	// Join lists gossip addresses (host:port) of other nodes. They are tried as long as the node runs.
	Join []string
	// KnownAddrs returns further addresses to try, such as those of all members. Optional.
	KnownAddrs func() []string
	// OnChange is called after Members has changed, from one goroutine. One call may stand for several changes. Optional.
	OnChange func()
	// Keys encrypt all messages, AES-256 with 32 bytes. The first one encrypts; messages of any of them are accepted, and no
	// others. Default: no encryption.
	Keys [][]byte
	// AcceptPlain and SendPlain are for the time in which a cluster turns encryption on or off: also accept messages without it, and
	// send without it.
	AcceptPlain, SendPlain bool
	// Resolver looks up host names. Default: net.DefaultResolver.
	Resolver *net.Resolver
	// Network opens the sockets. Only tests set it. Default: those of the operating system.
	Network network.Sockets
	// Logger logs refused nodes and errors of memberlist. Default: nothing is logged.
	Logger *slog.Logger

	// ProbeInterval is how often a random member is probed. A dead member is detected within about five intervals. Default 1 s.
	ProbeInterval time.Duration
	// GossipInterval is how often changes are sent to random members. Default 200 ms.
	GossipInterval time.Duration
	// SyncInterval is how often the full state is exchanged with a random member. That corrects what gossip misses, such as the new
	// address of a node that moved while it was considered alive. Default 10 s.
	SyncInterval time.Duration
	// ForgetDeadAfter is how long memberlist still sends to a dead node. After that only the rejoin loop finds it. Default 30 s.
	ForgetDeadAfter time.Duration
	// RejoinMin and RejoinMax limit the pause between rounds of the rejoin loop. Default 500 ms and 10 s.
	RejoinMin time.Duration
	RejoinMax time.Duration
	// StreamTimeout limits one exchange over TCP. Close may wait for one. Default 3 s.
	StreamTimeout time.Duration
}

func (c Config) withDefaults() Config {
	c.ProbeInterval = cmp.Or(c.ProbeInterval, time.Second)
	c.GossipInterval = cmp.Or(c.GossipInterval, 200*time.Millisecond)
	c.SyncInterval = cmp.Or(c.SyncInterval, 10*time.Second)
	c.ForgetDeadAfter = cmp.Or(c.ForgetDeadAfter, 30*time.Second)
	c.RejoinMin = cmp.Or(c.RejoinMin, 500*time.Millisecond)
	c.RejoinMax = cmp.Or(c.RejoinMax, 10*time.Second)
	c.StreamTimeout = cmp.Or(c.StreamTimeout, 3*time.Second)
	if c.KnownAddrs == nil {
		c.KnownAddrs = func() []string { return nil }
	}
	c.Resolver = cmp.Or(c.Resolver, net.DefaultResolver)
	if c.OnChange == nil {
		c.OnChange = func() {}
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c
}

// validate checks a Config after withDefaults.
func (c Config) validate() error {
	switch {
	case c.Meta == nil:
		return errors.New("gossip: config: no Meta")
	case c.RejoinMin > c.RejoinMax:
		return errors.New("gossip: config: RejoinMin exceeds RejoinMax")
	}
	return nil
}
