package systemtest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestRestoreUndoesFlush restores a moment of two hours ago into a live cluster, after FLUSHDB.
func TestRestoreUndoesFlush(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	addr, dir := freeport.Addrs(t, 1)[0], t.TempDir()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4", "--redis", addr, "--redis-flush")
	send := redisSender(t, addr)
	send("SET user:1 10", "SET user:code 4711 EX 3600", "SET user:session x EX 18000", "HSET cart:7 hats 2", "SADD tags red")
	large := bytes.Repeat([]byte{0xff}, 1<<20)
	if _, err := c.Put(t.Context(), "\xfflarge", large); err != nil {
		t.Fatal(err)
	}
	a := f.NewArchiver(dir, dir, "--interval", "1h")
	a.Start()
	f.Eventually("a full backup", func() bool { return !a.Last().IsZero() })
	a.End(syscall.SIGTERM)
	backdate(a, 2*time.Hour)

	out, err := a.Command(f, "restore", dir, "--at", "latest").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--all-keys") {
		t.Errorf("a restore into a cluster with keys: %v\n%s", err, out)
	}
	for _, want := range []struct {
		flags, report, prefix string
		replies               string
		ttl                   time.Duration
	}{
		{"--prefix user:", "1 existed and were left as they are\nskipped 1 keys", "user:", ":20 :0 :0 :0", 3 * time.Hour},
		{"--prefix user: --overwrite", "replaced\nskipped 1 keys", "user:", ":10 :0 :0 :0", 3 * time.Hour},
		{"--prefix user: --keep-ttl", "restored 2 keys", "user:", ":20 :1 :0 :0", 5 * time.Hour},
		{"--prefix user: --into old:", "restored 3 keys", "old:", ":20 :1 :0 :0", 5 * time.Hour},
		{"--all-keys --into old:", "restored 6 keys", "old:user:", ":20 :1 :0 :0", 5 * time.Hour},
		{"--all-keys --overwrite --keep-ttl", "restored 6 keys", "user:", ":10 :1 :1 :1", 5 * time.Hour},
		{"--all-keys", "restored 4 keys; 1 existed and were left as they are\nskipped 1 keys", "user:", ":20 :0 :1 :1", 3 * time.Hour},
	} {
		send("FLUSHDB", "SET user:1 20")
		report := a.Must(f, append([]string{"restore", dir, "--at", "latest"}, strings.Fields(want.flags)...)...)
		replies := send("INCRBY user:1 0", "EXISTS "+want.prefix+"code", "HEXISTS cart:7 hats", "SISMEMBER tags red")
		session, err := c.Get(t.Context(), want.prefix+"session")
		if !strings.Contains(report, want.report) || replies != want.replies || session.TTL.Round(time.Hour) != want.ttl {
			t.Errorf("replies %s, TTL %v, %v, report %q\nwant %+v", replies, session.TTL, err, report, want)
		}
	}
	if item, err := c.Get(t.Context(), "\xfflarge"); err != nil || !bytes.Equal(item.Value, large) {
		t.Errorf("the large value has %d bytes: %v", len(item.Value), err)
	}

	file := filepath.Join(t.TempDir(), "moment.backup")
	a.Must(f, "archive", "extract", dir, file, "--at", "latest")
	if report := a.Must(f, "restore", file, "--all-keys"); !strings.Contains(report, "restored 0 keys; 5 existed and were left as they are\nskipped 1 keys") {
		t.Errorf("from a backup file: %s", report)
	}
}

// TestRestoreOfOneDatabase undoes a FLUSHDB. Since the moment, a session was ended and a balance has fallen in each database.
func TestRestoreOfOneDatabase(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	addr, dir, file := freeport.Addrs(t, 1)[0], t.TempDir(), filepath.Join(t.TempDir(), "moment.backup")
	f, _ := fleet.StartCluster(t, 1, "--partitions", "4", "--redis", addr, "--redis-flush")
	send := redisSender(t, addr)
	inEach := func(commands ...string) string {
		var replies []string
		for _, database := range []string{"0", "1", "12"} {
			send("SELECT " + database)
			replies = append(replies, send(commands...))
		}
		return strings.Join(replies, ", ")
	}
	inEach("SET session x", "SET balance 100", "SET code 4711 EX 3600")
	a := f.NewArchiver(dir, dir, "--interval", "1h")
	a.Start()
	f.Eventually("a full backup", func() bool { return !a.Last().IsZero() })
	a.End(syscall.SIGTERM)
	backdate(a, 2*time.Hour)
	a.Must(f, "archive", "extract", dir, file, "--at", "latest")

	const untouched = ":0 :40 :0"
	moment, backup := []string{"restore", dir, "--at", "latest"}, []string{"restore", file}
	for _, want := range []struct {
		source                 []string
		flags, report, replies string
	}{
		{moment, "--database 0", "skipped 1 keys", ":1 :40 :0, " + untouched + ", " + untouched},
		{moment, "--database 0 --overwrite", "restored 2 keys", ":1 :100 :0, " + untouched + ", " + untouched},
		{backup, "--database 0 --overwrite", "restored 2 keys", ":1 :100 :0, " + untouched + ", " + untouched},
		{moment, "--database 0 --into old:", "restored 3 keys", ":0 :40 :1, " + untouched + ", " + untouched},
		{moment, "--database 1", "skipped 1 keys", untouched + ", :1 :40 :0, " + untouched},
		{backup, "--database 012 --overwrite --keep-ttl", "restored 3 keys", untouched + ", " + untouched + ", :1 :100 :0"},
		{moment, "--database 1 --prefix bal --overwrite", "restored 1 keys", untouched + ", :0 :100 :0, " + untouched},
		{moment, "--database 1 --into old:", "restored 3 keys", untouched + ", :0 :40 :1, " + untouched},
		{moment, "--all-keys --overwrite", "restored 6 keys", ":1 :100 :0, :1 :100 :0, :1 :100 :0"},
	} {
		inEach("FLUSHDB", "SET balance 40")
		report := a.Must(f, slices.Concat(want.source, strings.Fields(want.flags))...)
		if replies := inEach("EXISTS session", "INCRBY balance 0", "EXISTS old:session"); !strings.Contains(report, want.report) || replies != want.replies {
			t.Errorf("replies %s, report %q\nwant %+v", replies, report, want)
		}
	}
}

// With --all-keys the command writes the keys itself, where --prefix leaves that to a node.
func TestRestoreOfAllKeysKeepsAttributes(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	items := []client.Item{
		{Key: "empty", ContentType: api.TypeOctetStream},
		{Key: "\x00\xff", Value: []byte("{ no JSON"), ContentType: api.TypeJSON},
		{Key: "coded", Value: []byte{0xff}, ContentType: "text/html; title=\xe4", ContentEncoding: "br"},
		{Key: strings.Repeat("\x01", api.MaxKeyBytes), Value: bytes.Repeat([]byte{1}, 1<<20), ContentType: "text/plain"},
		{Key: "lasting", Value: []byte("x"), ContentType: "text/plain", TTL: api.MaxTTL},
	}
	for _, it := range items {
		opts := []client.PutOption{client.ContentType(it.ContentType), client.ContentEncoding(it.ContentEncoding)}
		if it.TTL > 0 {
			opts = append(opts, client.TTL(it.TTL))
		}
		if _, err := c.Put(t.Context(), it.Key, it.Value, opts...); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	a := f.NewArchiver(dir, dir, "--interval", "1h")
	a.Start()
	f.Eventually("a full backup", func() bool { return !a.Last().IsZero() })
	a.End(syscall.SIGTERM)

	other, c := fleet.StartCluster(t, 1, "--partitions", "2")
	a.Must(other, "restore", dir, "--at", "latest", "--all-keys", "--keep-ttl")
	for i, want := range items {
		got, err := c.Get(t.Context(), want.Key)
		sameType := got.ContentType == want.ContentType && got.ContentEncoding == want.ContentEncoding
		if err != nil || !bytes.Equal(got.Value, want.Value) || !sameType || got.TTL.Round(time.Hour) != want.TTL {
			t.Errorf("item %d: %d bytes of %q in %q, TTL %v: %v", i, len(got.Value), got.ContentType, got.ContentEncoding, got.TTL, err)
		}
	}
}

// backdate gives the archive's only file an earlier time.
func backdate(a *fleet.Archiver, by time.Duration) {
	const layout = "20060102T150405.000Z"
	name, at := a.Files()[0], a.Last()
	if err := os.Rename(name, strings.Replace(name, at.Format(layout), at.Add(-by).Format(layout), 1)); err != nil {
		a.Fleet.T.Fatal(err)
	}
}

// redisSender returns a function that sends Redis commands, and joins their replies. Each reply must be one line, and no error.
func redisSender(t *testing.T, addr string) func(commands ...string) string {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	in := bufio.NewReader(conn)
	return func(commands ...string) string {
		t.Helper()
		var replies []string
		for _, command := range commands {
			args := strings.Fields(command)
			request := fmt.Appendf(nil, "*%d\r\n", len(args))
			for _, arg := range args {
				request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
			}
			_, unsent := conn.Write(request)
			reply, err := in.ReadString('\n')
			if err := errors.Join(unsent, err); err != nil || reply[0] == '-' {
				t.Fatalf("%s: %q, %v", command, reply, err)
			}
			replies = append(replies, strings.TrimSpace(reply))
		}
		return strings.Join(replies, " ")
	}
}
