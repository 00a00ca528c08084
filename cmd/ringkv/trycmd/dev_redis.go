package trycmd

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

// openRedisPorts gives each node a Redis port, counting up from first. 0 opens none. If one is taken, it opens none and returns why: dev is
// of use without them.
func openRedisPorts(ctx context.Context, nodes []localcluster.Node, first int) (addrs []string, err error) {
	for i := 0; i < len(nodes) && first != 0; i++ {
		addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(first+i))
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
		if err != nil {
			return nil, fmt.Errorf("the Redis ports stay closed: %w. Choose others with --redis-port", err)
		}
		_ = ln.Close()
		addrs = append(addrs, addr)
	}
	for i, addr := range addrs {
		nodes[i].Flags = append(nodes[i].Flags, "--redis", addr, "--redis-flush")
	}
	return addrs, nil
}

// redisWelcome returns commands to try on the Redis ports, "" if there are none.
func redisWelcome(addrs []string, access devAccess) string {
	if len(addrs) == 0 {
		return ""
	}
	cli := "redis-cli"
	if access.tls != nil {
		cli = fmt.Sprintf("REDISCLI_AUTH=$(cat %s) redis-cli --tls --cacert %s", shellQuote(access.passwordFile), shellQuote(access.caFile))
	}
	_, first, _ := net.SplitHostPort(addrs[0])
	_, last, _ := net.SplitHostPort(addrs[len(addrs)-1])
	return fmt.Sprintf("Redis clients see the same keys:\n\n  %[1]s -p %[2]s INCR visits\n  %[1]s -p %[3]s GET greeting\n\n", cli, first, last)
}
