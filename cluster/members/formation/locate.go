package formation

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
)

// CheckExpect checks Config.Expect against Config.Join and this node's own gossip address, which counts as one of them. With host
// names in Join, only the running node can find out whether its own address is among them.
func CheckExpect(expect int, join []string, own string) error {
	if expect == 0 {
		return nil
	}
	if expect < 0 {
		return fmt.Errorf("--expect %d: want the number of nodes that form the cluster, or 0", expect)
	}
	join = distinct(join)
	if slices.Contains(join, own) {
		return bootstrap.CheckExpect(expect, len(join))
	}
	err := bootstrap.CheckExpect(expect, len(join)+1)
	if err != nil && slices.ContainsFunc(append(join, own), hasName) && bootstrap.CheckExpect(expect, len(join)) == nil {
		return nil
	}
	return err
}

func distinct(addrs []string) []string { return slices.Compact(slices.Sorted(slices.Values(addrs))) }

// hasName reports whether an address has a host name rather than an IP address.
func hasName(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && net.ParseIP(host) == nil
}

// locate returns how this node takes part in forming a cluster. Its own address is one of Join, or is added to them. It is not sure
// of that while a name does not resolve.
func (f *Formation) locate(ctx context.Context) (me bootstrap.Node, sure bool) {
	join := distinct(f.cfg.Join)
	own, sure := findOwn(ctx, join, f.cfg.OwnAddr(), f.cfg.GossipAddr())
	if !slices.Contains(join, own) {
		join = distinct(append(join, own))
	}
	return bootstrap.Node{
		Settings:    bootstrap.Settings{Expect: f.cfg.Expect, Join: join, Partitions: f.cfg.Partitions, Replicas: f.cfg.Replicas},
		Addr:        own,
		JoinRequest: f.cfg.JoinRequest(),
	}, sure
}

// findOwn returns which address in join leads to the one called ip, own if none does.
func findOwn(ctx context.Context, join []string, own, ip string) (addr string, sure bool) {
	if slices.Contains(join, own) {
		return own, true
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	sure = true
	for _, addr := range join {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			continue
		}
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			sure = false
		}
		if slices.ContainsFunc(ips, func(found string) bool { return net.JoinHostPort(found, port) == ip }) {
			return addr, true
		}
	}
	return own, sure
}
