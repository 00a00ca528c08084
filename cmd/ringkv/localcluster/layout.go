package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
)

// Node is the configuration of one node.
type Node struct {
	Name               string
	Dir                string // data directory
	HTTP, Peer, Gossip string // host:port
	Join               []string
	Flags              []string // further flags of serve
}

// Layout returns n nodes with data directories below dir and loopback addresses. Each kind of port counts up from the given
// one. If all data directories are empty, the first node forms a new cluster.
func Layout(n int, dir string, httpPort, peerPort, gossipPort int) []Node {
	at := func(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
	return layout(n, dir, func(i int) (http, peer, gossip string) { return at(httpPort + i), at(peerPort + i), at(gossipPort + i) })
}

// LayoutOnFreePorts returns n nodes like Layout, with data directories that must be empty, on ports that are free now.
func LayoutOnFreePorts(ctx context.Context, n int, dir string) ([]Node, error) {
	addrs, err := FreeAddrs(ctx, 3*n)
	if err != nil {
		return nil, err
	}
	return layout(n, dir, func(i int) (http, peer, gossip string) { return addrs[3*i], addrs[3*i+1], addrs[3*i+2] }), nil
}

// layout lets each node join the others, except for the first node of a new cluster.
func layout(n int, dir string, addrs func(i int) (http, peer, gossip string)) []Node {
	nodes, newCluster := make([]Node, n), true
	for i := range nodes {
		node := &nodes[i]
		node.Name = "n" + strconv.Itoa(i+1)
		node.Dir = filepath.Join(dir, node.Name)
		node.HTTP, node.Peer, node.Gossip = addrs(i)
		newCluster = newCluster && IsEmptyDir(node.Dir)
	}
	for i := range nodes {
		for j := range nodes {
			if i != j && (i > 0 || !newCluster) {
				nodes[i].Join = append(nodes[i].Join, nodes[j].Gossip)
			}
		}
	}
	return nodes
}

// IsEmptyDir reports whether dir is empty or does not exist.
func IsEmptyDir(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return errors.Is(err, os.ErrNotExist)
	}
	defer func() { _ = f.Close() }()
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// CheckPorts returns an error if an address of the nodes is in use. The error names the flag of "ringkv dev" to change.
func CheckPorts(ctx context.Context, nodes []Node) error {
	var lc net.ListenConfig
	for _, n := range nodes {
		for _, l := range []struct{ flag, what, addr string }{
			{"--http-port", "HTTP", n.HTTP}, {"--peer-port", "peer", n.Peer}, {"--gossip-port", "gossip", n.Gossip},
		} {
			ln, err := lc.Listen(ctx, "tcp", l.addr)
			if err != nil {
				return fmt.Errorf("cannot use %s as %s address of node %s: %w. Choose other ports with %s",
					l.addr, l.what, n.Name, err, l.flag)
			}
			_ = ln.Close()
		}
	}
	return nil
}
