package serve

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	nameTimeout = 2 * time.Minute // for a name that does not resolve
	// staleTimeout is for how long a name may lead to another machine: name servers keep the address of a pod's predecessor for
	// some seconds. After that, the address belongs to a router or proxy in front of this node.
	staleTimeout = 10 * time.Second
	namePoll     = 250 * time.Millisecond
)

// nameWaiter waits until the names under which others reach this node lead here. An orchestrator publishes them only after it has
// started the node, and gossip resolves its own name only once.
type nameWaiter struct {
	lookup func(ctx context.Context, host string) ([]string, error)
	local  func() ([]net.Addr, error) // the addresses of this machine
	log    *slog.Logger
}

func awaitOwnNames(ctx context.Context, cfg *Config, log *slog.Logger) error {
	w := nameWaiter{lookup: net.DefaultResolver.LookupHost, local: net.InterfaceAddrs, log: log}
	for _, name := range cfg.ownNames() {
		if err := w.await(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// ownName is a host name of this node, and the flag that it comes from.
type ownName struct{ flag, host string }

// ownNames returns the host names, not IP addresses, that the node listens on or advertises.
func (c *Config) ownNames() []ownName {
	var names []ownName
	add := func(flag, host string) {
		_, err := netip.ParseAddr(host)
		if err != nil && host != "" && !slices.ContainsFunc(names, func(n ownName) bool { return n.host == host }) {
			names = append(names, ownName{flag, host})
		}
	}
	add("--advertise", c.Advertise)
	for _, l := range c.listens() {
		host, _, _ := net.SplitHostPort(l.addr) // validate has checked it
		add(l.flag, host)
	}
	return names
}

// await returns when n resolves to an address of this machine, or still resolves to another one after staleTimeout.
func (w *nameWaiter) await(ctx context.Context, n ownName) error {
	start, warned := time.Now(), false
	var elsewhere time.Time // when the name first led to another machine
	for {
		found, err := w.lookup(ctx, n.host)
		if err == nil && elsewhere.IsZero() {
			elsewhere = time.Now()
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && w.leadsHere(found):
			return nil
		case err == nil && time.Since(elsewhere) >= staleTimeout:
			w.log.Info("this node's name leads to another address, as behind a router", "name", n.host, "addresses", found)
			return nil
		case err != nil && time.Since(start) >= nameTimeout:
			return fmt.Errorf("%s %s: other nodes cannot find this node: %w; correct the name, or use an IP address", n.flag, n.host, err)
		case !warned:
			w.log.Warn("waiting until this node's name leads to it", "name", n.host, "addresses", found, "error", err)
			warned = true
		}
		if !routine.Sleep(ctx, namePoll) {
			return ctx.Err()
		}
	}
}

// leadsHere reports whether one of the addresses belongs to this machine. If its addresses are unknown, that is assumed.
func (w *nameWaiter) leadsHere(found []string) bool {
	local, err := w.local()
	if err != nil {
		w.log.Warn("the addresses of this machine are unknown", "error", err)
		return true
	}
	return slices.ContainsFunc(found, func(addr string) bool {
		ip, err := netip.ParseAddr(addr)
		if err != nil {
			return false
		}
		return ip.Unmap().IsLoopback() || slices.ContainsFunc(local, func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && prefix.Addr().Unmap() == ip.Unmap().WithZone("")
		})
	})
}
