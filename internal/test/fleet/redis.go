package fleet

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/ringkv/ringkv/internal/test/freeport"
)

// OpenRedisPorts gives each node a Redis port from its next start on.
func (f *Fleet) OpenRedisPorts() {
	for i, addr := range freeport.Addrs(f.T, len(f.Nodes)) {
		f.Nodes[i].Redis = addr
	}
}

// DialRedis connects to the Redis port of a node.
func (p *Node) DialRedis(ctx context.Context) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", p.Redis)
	if err == nil && p.Secured {
		cfg, _ := Credentials()
		conn = tls.Client(conn, cfg)
	}
	return conn, err
}
