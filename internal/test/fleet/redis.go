package fleet

import (
	"context"
	"crypto/tls"
	"net"
	"os/exec"

	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

// OpenRedisPorts gives each node a Redis port from its next start on, whenever it runs a build that has one.
func (f *Fleet) OpenRedisPorts() {
	for i, addr := range localcluster.FreeAddrsForTest(f.T, len(f.Nodes)) {
		f.Nodes[i].Redis = addr
	}
}

func hasRedisPort(binary string) bool {
	return exec.Command(binary, "serve", "--redis=", "--help").Run() == nil // an unknown flag is an error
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
