package memorytest

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// command encodes a command of Redis.
func command(args ...string) []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

// askRedis sends bytes to the Redis port of the first node. It returns the first line of the reply, and reads no more.
func (c *cluster) askRedis(t *testing.T, request []byte) string {
	conn, err := net.Dial("tcp", strings.Replace(strings.TrimPrefix(c.urls[0], "http://"), ":8080", ":6379", 1))
	if err != nil {
		return err.Error()
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
	_, _ = conn.Write(request) // the node may close the connection first
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return "closed: " + err.Error()
	}
	return line
}

// redisCommands sends commands and scripts that want far more memory than a node has, many at a time. Each must get one of the replies
// that its row allows, or ABORTED for lack of memory or time.
func (c *cluster) redisCommands(t *testing.T) {
	gets := []string{"MGET"}
	for i := range 200 {
		gets = append(gets, largeKey(i))
	}
	many := slices.Clone(gets[1:])
	for len(many) < 100_000 {
		many = append(many, fmt.Sprint("absent/", len(many)))
	}
	for _, load := range []struct {
		name    string
		clients int
		request []byte
		allowed []string
	}{
		{"scripts that fill their memory", 40, command("EVAL", `local t while true do t = {next = t} end`, "0"), []string{"-ERR"}},
		{"scripts that double a string", 40, command("EVAL", `local s = "x" while true do s = s .. s end`, "0"), []string{"-ERR"}},
		{"scripts with large replies", 40, command("EVAL", `return ("x"):rep(7 * 2^20)`, "0"), []string{"$"}},
		{"a read of 200 MiB", 10, command(gets...), []string{"-ERR"}},
		{"100,000 keys with 200 MiB", 10, command(append([]string{"EXISTS"}, many...)...), []string{":200"}},
		{"arguments of 30 MiB", 20, command(append([]string{"DEL"}, slices.Repeat([]string{string(c.value(0))}, 30)...)...), []string{"-ERR"}},
		{"pipelines of 200 MiB that nobody reads", 8, bytes.Repeat(command("GET", largeKey(0)), 200), []string{"$", "closed"}},
	} {
		t.Run(load.name, func(t *testing.T) {
			c.nodes[0].forgetEvictions(t)
			parallel(load.clients, load.clients, func(int) {
				reply := c.askRedis(t, load.request)
				if strings.HasPrefix(reply, "closed") && c.nodes[0].evicted(t) {
					return
				}
				if !slices.ContainsFunc(append([]string{"-ABORTED"}, load.allowed...), func(p string) bool { return strings.HasPrefix(reply, p) }) {
					t.Errorf("%.200s", reply)
				}
			})
		})
	}
	eventually(t, "the port serves a script", func() bool { return c.askRedis(t, command("EVAL", "return 7", "0")) == ":7\r\n" })
}
