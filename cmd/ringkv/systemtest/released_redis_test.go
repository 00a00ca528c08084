package systemtest

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

// openRedisPort gives the only node of f a Redis port from its next start on, and returns the address.
func openRedisPort(f *fleet.Fleet) string {
	f.OpenRedisPorts()
	return f.Nodes[0].Redis
}

// redisReply sends a command, whose arguments are separated by single spaces, and returns the reply in RESP2.
func redisReply(f *fleet.Fleet, addr, command string) string {
	f.T.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		f.T.Fatal(err)
	}
	defer conn.Close()
	tlsConfig, password := fleet.Credentials() // a node without a secret takes any password
	if f.Nodes[0].Secured {
		conn = tls.Client(conn, tlsConfig)
	}
	var request []byte
	for _, args := range [][]string{{"AUTH", password}, strings.Split(command, " "), {"QUIT"}} {
		request = fmt.Appendf(request, "*%d\r\n", len(args))
		for _, arg := range args {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if err := conn.SetDeadline(time.Now().Add(fleet.Patience)); err != nil {
		f.T.Fatal(err)
	}
	if _, err := conn.Write(request); err != nil {
		f.T.Fatal(err)
	}
	replies, err := io.ReadAll(conn)
	if err != nil {
		f.T.Fatalf("%s: %v", command, err)
	}
	const ok = "+OK\r\n"
	return strings.TrimSuffix(strings.TrimPrefix(string(replies), ok), ok)
}

// redisValues writes a value of each type through the Redis port, and records how both ports return it.
func (w *writer) redisValues(addr string) {
	w.t.Helper()
	do := func(command string) string {
		reply := redisReply(w.f, addr, command)
		if strings.HasPrefix(reply, "-") {
			w.t.Fatalf("%s: %s", command, reply)
		}
		return reply
	}
	w.record.Redis = make(map[string]string)
	for _, c := range []struct{ key, write, read string }{
		{"redis:string", "SET %s a\x00\r\nb", "GET %s"},
		{"redis:session", "SET %s Ann EX 3600000", "EVAL return(math.ceil(redis.call('TTL',KEYS[1])/3600)) 1 %s"},
		{"redis:counter", "INCRBY %s -42", "GET %s"},
		{"redis:hash", "HSET %s name Zoë empty  3:a, \x00", "HGETALL %s"},
		{"redis:{tag}:set", "SADD %s b a  10 9", "SMEMBERS %s"},
		{"redis:scripted", "EVAL redis.call('HINCRBY',KEYS[1],'n',7)redis.call('EXPIRE',KEYS[1],360000) 1 %s", "HGET %s n"},
	} {
		do(fmt.Sprintf(c.write, c.key))
		for _, read := range []string{fmt.Sprintf(c.read, c.key), "TYPE " + c.key} {
			w.record.Redis[read] = do(read)
		}
		w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: keyPath(c.key)})
	}
}

func checkRedisValues(t *testing.T, f *fleet.Fleet, addr string, r *record) {
	t.Helper()
	for command, want := range r.Redis {
		var got string
		f.Eventually("the node has time for "+command, func() bool {
			got = redisReply(f, addr, command)
			return !strings.HasPrefix(got, "-ABORTED")
		})
		if got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

const addScore = "ZADD redis:sorted 1 a"

// wantNoSortedSet expects that no node stores a sorted set, since a node of 0.4.0 would serve it as a string.
func wantNoSortedSet(f *fleet.Fleet) {
	f.T.Helper()
	for _, p := range f.Nodes {
		if got := redisReply(f, p.Redis, addScore); !strings.HasPrefix(got, "-ERR") {
			f.T.Errorf("%s answers ZADD with %q during the upgrade", p.Name, got)
		}
	}
	for _, p := range f.Nodes {
		checkRedisValues(f.T, f, p.Redis, &record{Redis: map[string]string{"GET redis:sorted": "$-1\r\n"}})
	}
}

// wantRedisTTLs sets a TTL through each node of a mixed cluster. An older replica could not apply a punctual one.
func wantRedisTTLs(f *fleet.Fleet) {
	f.T.Helper()
	for _, p := range f.Nodes {
		f.Eventually(p.Name+" sets a TTL", func() bool { return redisReply(f, p.Redis, "SETEX redis:ttl:"+p.Name+" 3600 v") == "+OK\r\n" })
	}
}
