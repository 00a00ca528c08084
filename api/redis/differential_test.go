//go:build unix

package redis_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var (
	seedOf     = seed.Flag("seed", "seed of TestAgainstRedis")
	roundsFlag = flag.Int("rounds", 500, "rounds of TestAgainstRedis in each version of the protocol")
)

// startRedis starts a redis-server, and returns two connections to it.
func startRedis(t *testing.T) (socks [2]net.Conn) {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Skip("needs redis-server")
	}
	dir, err := os.MkdirTemp("", "redis") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "socket")
	server := exec.CommandContext(t.Context(), "redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", dir)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = server.Wait(), os.RemoveAll(dir) })
	for i, end := 0, time.Now().Add(time.Minute); i < len(socks); time.Sleep(10 * time.Millisecond) {
		if socks[i], err = new(net.Dialer).DialContext(t.Context(), "unix", path); err == nil {
			i++
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
	return socks
}

// TestAgainstRedis sends the same random commands, pipelines, transactions and scripts to the port and to a redis-server. The replies must
// be equal, but for the order of hashes and sets and the time that has passed.
func TestAgainstRedis(t *testing.T) {
	tier.Long(t)
	socks := startRedis(t)
	inCluster(t, settings{nodes: 3, flush: true}, func(c *testCluster) {
		g := &generator{Rand: rand.New(rand.NewPCG(seedOf(c.t), 0)), theme: sortedSetForms}
		first, second := pair{c.dial(0), newClient(c.t, socks[0])}, pair{c.dial(1), newClient(c.t, socks[1])}
		for _, version := range []string{"2", "3"} {
			for _, p := range []pair{first, second} {
				p.port.do("HELLO " + version)
				p.redis.do("HELLO " + version)
			}
			for round := 0; round < *roundsFlag && !c.t.Failed(); round++ {
				g.round(first, second)
			}
		}
	})
}

// pair is a connection to the port, and one to Redis.
type pair struct{ port, redis *client }

// compare sends a pipeline to both.
func (p pair) compare(commands ...[]string) {
	var text strings.Builder
	for _, args := range commands {
		text.WriteString(encode(args...))
	}
	p.port.write(text.String())
	p.redis.write(text.String())
	var queued [][]string
	for i, args := range commands {
		got, want := p.port.read(), p.redis.read()
		if want.text == "QUEUED" {
			queued = append(queued, args)
		}
		if sortReply(args, queued, got); !sameReply(got, sortReply(args, queued, want)) {
			p.port.t.Errorf("seed %d: command %d of %q:\ngot  %v\nwant %v", seedOf(p.port.t), i, commands, got, want)
		}
	}
}

// sortReply sorts in place what Redis returns in any order.
func sortReply(args []string, queued [][]string, r reply) reply {
	size := map[string]int{"KEYS": 1, "SMEMBERS": 1, "HGETALL": 2, "HKEYS": 1, "HVALS": 1, "SSCAN": 1, "HSCAN": 2}[strings.ToUpper(args[0])]
	elems := r.elems
	if strings.HasSuffix(strings.ToUpper(args[0]), "SCAN") && len(elems) == 2 {
		elems = elems[1].elems
	}
	if size > 0 {
		groups := slices.Collect(slices.Chunk(slices.Clone(elems), size))
		slices.SortFunc(groups, func(a, b []reply) int { return strings.Compare(a[0].text, b[0].text) })
		copy(elems, slices.Concat(groups...))
	}
	for i := 0; args[0] == "EXEC" && i < min(len(r.elems), len(queued)); i++ {
		sortReply(queued[i], nil, r.elems[i])
	}
	return r
}

func sameReply(a, b reply) bool {
	if a.kind == ':' && b.kind == ':' && a.text != b.text {
		x, _ := strconv.ParseInt(a.text, 10, 64)
		y, _ := strconv.ParseInt(b.text, 10, 64)
		unit := int64(1) // of a TTL: generator.ttl keeps seconds and milliseconds apart, and both from all other numbers
		if x > maxTTLSeconds {
			unit = 1000
		}
		return x >= (minTTLSeconds-ttlStep)*unit && x <= (maxTTLSeconds+ttlStep)*unit && max(x-y, y-x) < ttlStep*unit/2
	}
	return a.kind == b.kind && a.text == b.text && slices.EqualFunc(a.elems, b.elems, sameReply)
}

const (
	minTTLSeconds = 10_000
	maxTTLSeconds = 8_000_000
	ttlStep       = 1000
)

type generator struct {
	*rand.Rand
	ttls    int
	theme   []string // the forms of most commands
	onlyKey string   // if set, the key of all commands
}

func (g *generator) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g *generator) round(first, second pair) {
	if g.IntN(25) == 0 { // commands stay with one type for a while, so that its values grow
		g.theme = [][]string{forms, stringForms, hashForms, setForms, sortedSetForms, sortedSetForms}[g.IntN(6)]
		first.compare([]string{"DEL", g.key(), g.key(), g.key(), g.key(), g.key()})
	}
	switch n := g.IntN(22); {
	case n == 21:
		both := g.fill([]string{"SELECT B"})
		first.compare(both)
		second.compare(g.command(), both, g.command())
	case n == 20: // a range of names is defined only among equal scores
		first.compare(g.fill([]string{"ZADD names 0 F 0 F"}), g.fill(nameForms), g.fill(nameForms))
	case n < 7:
		first.compare(g.command())
	case n < 10:
		second.compare(g.some(g.command)...)
	case n < 12:
		second.compare(g.some(func() []string { return g.fill(blindForms) })...)
	case n < 14:
		first.compare(g.transaction()...)
	case n < 16:
		g.watch(first, second)
	case n < 19:
		second.compare(g.script())
	default:
		first.compare(g.fill(otherForms))
	}
}

func (g *generator) some(command func() []string) (commands [][]string) {
	for range 1 + g.IntN(6) {
		commands = append(commands, command())
	}
	return commands
}

func (g *generator) transaction() [][]string {
	body := g.some(func() []string {
		switch g.IntN(12) {
		case 0:
			return g.script()
		case 1:
			return g.fill([]string{"MULTI", "WATCH K", "UNWATCH", "SELECT B", "SELECT B", "CLIENT SETNAME n", "NOSUCH K", "SCRIPT EXISTS V"})
		}
		return g.command()
	})
	if g.IntN(3) == 0 {
		body = g.some(func() []string { return g.fill(blindForms) })
	}
	return slices.Concat([][]string{{"MULTI"}}, body, [][]string{{g.pick("EXEC", "EXEC", "EXEC", "DISCARD")}})
}

// watch has the other connection use the watched key only, and with no time in the past: the port departs from Redis otherwise.
func (g *generator) watch(first, second pair) {
	key := g.key()
	// A partition may apply a deletion after its reply, which would fail the WATCH of an absent key. A read waits for that.
	for _, database := range choices["B"] {
		first.compare([]string{"SELECT", database}, append([]string{"EXISTS", "names"}, allKeys...))
	}
	both := g.fill([]string{"SELECT B"})
	first.compare(both)
	second.compare(both)
	first.compare([]string{"WATCH", key})
	g.onlyKey = key
	second.compare(g.some(g.command)[:1]...)
	if g.IntN(4) == 0 {
		second.compare([]string{"DEL", key})
	}
	g.onlyKey = ""
	first.compare(g.transaction()...)
}

// script returns a script that calls commands, and returns their replies.
func (g *generator) script() []string {
	source, args := "local r = {}", []string{}
	for _, command := range g.some(g.command) {
		if g.IntN(20) == 0 {
			command = g.fill([]string{"SELECT B"})
		}
		if slices.Contains([]string{"SMEMBERS", "HGETALL", "HKEYS", "HVALS", "SSCAN", "HSCAN"}, strings.ToUpper(command[0])) {
			source += fmt.Sprintf("\nr[#r+1] = #redis.pcall(unpack(ARGV, %d, %d))", len(args)+1, len(args)+len(command))
		} else {
			source += fmt.Sprintf("\nr[#r+1] = redis.%s(unpack(ARGV, %d, %d))", g.pick("call", "pcall", "pcall"), len(args)+1, len(args)+len(command))
		}
		args = append(args, command...)
	}
	return append([]string{"EVAL", source + "\nreturn r", "1", g.key()}, args...)
}

// In a form, K is a key, V a value, F a field, N a number and P a pattern. S, M, SA and MA are times: in seconds and milliseconds, and
// absolute. O and E are options of SET and of EXPIRE. B is a database, D a float and I an index. R and L are bounds of scores and of names.
// Z, G and A are options of ZADD, of ZRANGE and of AGGREGATE.
var (
	blindForms = []string{
		"SET K V", "SET K N", "SET K N KEEPTTL", "SET K V EX S", "SETEX K S V", "PSETEX K M N", "MSET K V K N", "INCR K", "DECR K", "INCRBY K N",
		"DECRBY K N", "DEL K", "UNLINK K K K", "EXPIRE K S", "PEXPIRE K M", "EXPIREAT K SA", "PEXPIREAT K MA",
	}
	stringForms = []string{
		"GETSET K D", "GETEX K", "GETEX K EX S", "GETEX K PXAT MA", "GETEX K PERSIST", "GETEX K PX M PX M", "GETEX K PERSIST EXAT SA", "GETEX K O",
		"GETRANGE K I I", "GETRANGE K I N", "MSETNX K V K N", "APPEND K V", "INCRBYFLOAT K D", "INCRBYFLOAT K D", "RENAME K K", "RENAMENX K K", "TTL K",
	}
	hashForms = []string{
		"HSETNX K F D", "HINCRBYFLOAT K F D", "HINCRBYFLOAT K F D", "HKEYS K", "HVALS K", "HSCAN K 0", "HSCAN K 7 MATCH f* COUNT N", "HSCAN K 0 TYPE hash",
	}
	setForms       = []string{"SADD K F F", "SMISMEMBER K F F F", "SSCAN K 0 COUNT 99", "SSCAN K 0 MATCH ? COUNT 99", "SSCAN K x"}
	sortedSetForms = []string{
		"ZADD K D F", "ZADD K D F D F D F", "ZADD K I F I F I F", "ZADD K Z D F", "ZADD K Z Z D F", "ZADD K Z Z D F D F", "ZINCRBY K D F", "ZREM K F F",
		"ZSCORE K F", "ZCARD K", "ZCOUNT K R R", "ZRANK K F", "ZRANGE K 0 -1 WITHSCORES", "ZRANGE K I N", "ZRANGE K I I G G", "ZRANGE K I I LIMIT I I",
		"ZRANGE K R R BYSCORE G LIMIT I N", "ZREVRANGE K I I", "ZREVRANGE K I I G", "ZRANGEBYSCORE K R R", "ZRANGEBYSCORE K -inf R LIMIT N I G",
		"ZREMRANGEBYSCORE K R R", "ZREMRANGEBYRANK K I I", "ZUNIONSTORE K 2 K K", "ZUNIONSTORE K 3 K K K WEIGHTS D D I AGGREGATE A", "ZUNIONSTORE K N K K",
		"ZINTERSTORE K 2 K K AGGREGATE A WEIGHTS D D", "ZINTERSTORE K 1 K WEIGHTS D", "ZINTERSTORE K 3 K K K",
	}
	nameForms = []string{"ZRANGE names L L BYLEX", "ZRANGE names L L BYLEX G", "ZRANGE names - L BYLEX LIMIT I I", "ZREM names F"}
	forms     = slices.Concat(blindForms, stringForms, hashForms, setForms, sortedSetForms, []string{
		"GET K", "GET K", "GETDEL K", "MGET K K K", "STRLEN K", "SETNX K V", "SET K V O", "SET K N O O", "SET K V O PX M", "SET K V EXAT SA O",
		"SET K V PXAT MA", "SET K V EX S EX S", "SET K V EX S PX M", "EXISTS K K", "TYPE K", "PERSIST K", "TTL K", "TTL K", "PTTL K", "EXPIRE K S E",
		"PEXPIRE K M E E", "HSET K F V", "HSET K F N F V F N", "HMSET K F N", "HGET K F", "HMGET K F F F", "HGETALL K", "HDEL K F F", "HEXISTS K F",
		"HLEN K", "HINCRBY K F N", "SADD K F", "SADD K F F F", "SREM K F F", "SMEMBERS K", "SISMEMBER K F", "SCARD K", "PING", "ECHO V",
	})
	otherForms = []string{
		"KEYS P", "KEYS P", "KEYS P", "KEYS P", "EXEC", "DISCARD", "SELECT V", "CLIENT SETNAME V", "CLIENT", "SCRIPT LOAD", "EVALSHA V 0",
		"EVAL return N", "SCRIPT LOAD return", "SCAN x", "SCAN 0 COUNT 0", "SCAN 0 MATCH", "FLUSHDB", "FLUSHDB V", "NOSUCH V V", "HELLO 4", "HELLO x",
		"DBSIZE", "DBSIZE",
	}
)

func (g *generator) command() []string {
	args := g.fill([][]string{forms, g.theme}[g.IntN(2)])
	switch g.IntN(40) {
	case 0:
		return args[:max(len(args)-1, 1)]
	case 1:
		return append(args, g.key())
	case 2:
		args[0] = strings.ToLower(args[0])
	}
	return args
}

func (g *generator) fill(forms []string) []string {
	args := strings.Fields(g.pick(forms...))
	for i, arg := range args {
		switch arg {
		case "K":
			args[i] = g.key()
		case "V":
			args[i] = g.pick("", "x", "hello world", "1.5", "a\r\nb", "1:a,", " 1")
		case "F":
			args[i] = g.pick("", "f", "g", "ff", "1:,", "\xff")
		case "N":
			args[i] = g.pick("0", "1", "-1", "7", "-12", "3", "+1", "01", "x", "9223372036854775807", "-9223372036854775808", "9223372036854775808")
		case "D":
			args[i] = g.pick("0", "1", "2", "-3", "0.1", "0.2", "-1.5", ".5", "1e3", "1e-7", "1798386755.998", "1e17", "0x10", "inf", "-inf",
				g.pick("nan", "", " 1", "1 ", "1e400", "1e-400", "1e5000", "1_0", "+Infinity", "0b1", "010"))
		case "R":
			args[i] = g.pick("", "", "(") + g.fill([]string{"D", "D", "I", "-inf", "+inf"})[0]
		case "P":
			args[i] = g.pattern()
		case "S", "M", "SA", "MA":
			args[i] = g.ttl(arg)
		case "O":
			args[i] = g.pick("NX", "xx", "GET", "GET", "KEEPTTL", "EX", "what")
		case "E":
			args[i] = g.pick("NX", "XX", "gt", "LT", "GT", "LT", "what")
		default:
			if from, ok := choices[arg]; ok {
				args[i] = g.pick(from...)
			}
		}
	}
	return args
}

var choices = map[string][]string{
	"B": {"0", "1", "15"},
	"I": {"0", "0", "1", "2", "3", "-1", "-1", "-2", "-3", "20", "-20", "-30"},
	"L": {"-", "+", "[f", "(f", "[g", "(g", "[", "(", "f", ""},
	"Z": {"NX", "XX", "gt", "LT", "CH", "INCR"},
	"G": {"WITHSCORES", "withscores", "REV", "REV", "BYSCORE", "LIMIT"},
	"A": {"SUM", "min", "MAX", "SUM", "MIN", "max", "what"},
}

var allKeys = []string{"a", "b", "ab", "abc", "b*", "c]", "{a}1", "\\-"}

func (g *generator) key() string {
	if g.onlyKey != "" {
		return g.onlyKey
	}
	return g.pick(allKeys...)
}

func (g *generator) pattern() (p string) {
	for range 1 + g.IntN(3) {
		p += g.pick("*", "*", "?", "a", "b", "[ab]", "[^a]", "[c-a]", "[\\]]", "\\*", "\\", "[", "]", "[a-", "{a}")
	}
	return p
}

// ttl returns a time that is invalid, in the past, or a whole step away from the thousands of times before it.
func (g *generator) ttl(unit string) string {
	if g.IntN(8) == 0 && g.onlyKey == "" {
		return g.pick("0", "-5", "x", "-9223372036854775808")
	}
	g.ttls++
	n := int64(minTTLSeconds + g.ttls*4999%((maxTTLSeconds-minTTLSeconds)/ttlStep)*ttlStep)
	if strings.HasSuffix(unit, "A") {
		if n += time.Now().Unix(); g.IntN(8) == 0 && g.onlyKey == "" {
			n = 1000
		}
	}
	if unit[0] == 'M' {
		n *= 1000
	} else if g.IntN(30) == 0 {
		n = 1 << 62
	}
	return strconv.FormatInt(n, 10)
}
