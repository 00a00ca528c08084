package systemtest

import (
	"crypto/rand"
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

// redisReply sends a command, whose arguments are separated by single spaces, and returns the reply in RESP2. "SELECT 1; " before the
// command runs it in that database.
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
	setup := [][]string{{"AUTH", password}}
	if first, rest, ok := strings.Cut(command, "; "); ok {
		setup = append(setup, strings.Split(first, " "))
		command = rest
	}
	var request []byte
	for _, args := range append(setup, strings.Split(command, " "), []string{"QUIT"}) {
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
	return strings.TrimSuffix(strings.TrimPrefix(string(replies), strings.Repeat(ok, len(setup))), ok)
}

// redisValues writes a value of each type through the Redis port, and some in numbered databases. It records how both ports return them.
// The TTLs are punctual ones, of a put and of a touch.
func (w *writer) redisValues(addr string) {
	w.t.Helper()
	do := func(command string) string {
		reply := redisReply(w.f, addr, command)
		if strings.HasPrefix(strings.TrimPrefix(reply, "+OK\r\n"), "-") { // the reply to AUTH stays if SELECT fails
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
		{"redis:ranking", "ZADD %s 2.5 b -inf low 2.5 a 1e300 \x00 0  +inf high -0.1 Zoë", "ZRANGE %s 0 -1 WITHSCORES"},
		{"redis:{tag}:board", "EVAL redis.call('ZINCRBY',KEYS[1],7,'a')redis.call('EXPIRE',KEYS[1],360000) 1 %s", "ZSCORE %s a"},
	} {
		do(fmt.Sprintf(c.write, c.key))
		for _, read := range []string{fmt.Sprintf(c.read, c.key), "TYPE " + c.key} {
			w.record.Redis[read] = do(read)
		}
		w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: keyPath(c.key)})
	}
	for _, c := range []struct{ db, key, write, read string }{
		{"1", "redis:string", "SET %s one EX 3600000", "GET %s"},
		{"1", "redis:ranking", "ZADD %s 1 one", "ZRANGE %s 0 -1 WITHSCORES"},
		{"15", "redis:{tag}:last", "HSET %s db 15", "HGETALL %s"},
	} {
		in := "SELECT " + c.db + "; "
		do(in + fmt.Sprintf(c.write, c.key))
		for _, read := range []string{in + fmt.Sprintf(c.read, c.key), in + "TYPE " + c.key, in + "DBSIZE", "SELECT 2; EXISTS " + c.key} {
			w.record.Redis[read] = do(read)
		}
		w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: keyPath("ringkv-redis-db/" + c.db + "/" + c.key)})
	}
	const hidden = "KEYS ringkv-redis-db/*" // database 0 does not list the keys of the others
	w.record.Redis[hidden] = do(hidden)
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

// wantSharedSortedSet adds a member through each node to a new sorted set in database 1, and reads the set through each node.
func wantSharedSortedSet(f *fleet.Fleet) {
	f.T.Helper()
	key := "redis:shared:" + rand.Text()
	want := fmt.Sprintf("*%d\r\n", len(f.Nodes))
	for i, p := range f.Nodes {
		add := fmt.Sprintf("SELECT 1; ZADD %s %d %s", key, i, p.Name)
		f.Eventually(p.Name+" adds to a sorted set", func() bool { return strings.HasPrefix(redisReply(f, p.Redis, add), ":") })
		want += fmt.Sprintf("$%d\r\n%s\r\n", len(p.Name), p.Name)
	}
	for _, p := range f.Nodes {
		checkRedisValues(f.T, f, p.Redis, &record{Redis: map[string]string{"SELECT 1; ZRANGE " + key + " 0 -1": want}})
	}
}

// wantRedisTTLs sets a TTL through each node of a mixed cluster.
func wantRedisTTLs(f *fleet.Fleet) {
	f.T.Helper()
	for _, p := range f.Nodes {
		f.Eventually(p.Name+" sets a TTL", func() bool { return redisReply(f, p.Redis, "SETEX redis:ttl:"+p.Name+" 3600 v") == "+OK\r\n" })
	}
}
