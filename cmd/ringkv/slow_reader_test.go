package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
)

// slowReader is standard output with a slow program behind it, in virtual time.
type slowReader struct {
	got     bytes.Buffer
	pause   time.Duration // before the first write
	perByte time.Duration
	onWrite func(p []byte) error // may be nil
}

func (r *slowReader) Write(p []byte) (int, error) {
	time.Sleep(r.pause + time.Duration(len(p))*r.perByte)
	r.pause = 0
	if r.onWrite != nil {
		if err := r.onWrite(p); err != nil {
			return 0, err
		}
	}
	return r.got.Write(p)
}

// slowKeys of slowValueBytes are several pages, and more than the buffers of the network hold.
const slowKeys, slowValueBytes = 1100, 1000

// serveSlowKeys runs the real server, which cuts streams that stall. The store of clienttest lacks snapshots and backups, so a snapshot is
// a plain listing, and the backup is cut as a node does it. Each page takes pageTime.
func serveSlowKeys(t *testing.T, pageTime *time.Duration) (addr string, httpClient *http.Client) {
	var node http.Handler
	server := testnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); r.URL.Path {
		case api.PathBackup:
			health := httptest.NewRecorder()
			node.ServeHTTP(health, httptest.NewRequest(http.MethodGet, api.PathHealth, nil))
			writeSlowBackup(w, health.Header().Get(api.HeaderCluster))
			return
		case api.PathKV:
			time.Sleep(*pageTime)
			query.Del(api.QueryConsistency)
			r.URL.RawQuery = query.Encode()
		}
		node.ServeHTTP(w, r)
	}))
	addr, httpClient = server.Listener.Addr().String(), &http.Client{Transport: testnet.Transport(t)}
	node = clienttest.NewHandler(addr)
	c, err := client.New(client.Config{Nodes: []string{addr}, Direct: true, HTTPClient: httpClient})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.Import(t.Context(), func(yield func(client.Item, error) bool) {
		value := []byte(`["` + strings.Repeat("v", slowValueBytes-len(`[""]`)) + `"]`)
		for i := range slowKeys {
			if !yield(client.Item{Key: fmt.Sprintf("k/%04d", i), Value: value}, nil) {
				return
			}
		}
	}, client.ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return addr, httpClient
}

func writeSlowBackup(w http.ResponseWriter, cluster string) {
	w.Header().Set(api.HeaderCluster, cluster)
	zstd, _ := backupfile.NewCompressor()
	file, _ := backupfile.NewWriter(w, backupfile.Header{ID: 1, Cluster: "c0ffee"})
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 64<<10)
	for i := range 20 {
		random.Read(value)
		records := command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte{byte('a' + i)}, Value: value, Version: 1})
		http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
		if file.Write(&backupfile.Records{Compressed: zstd.Compress(records), Keys: 1, Bytes: uint64(1 + len(value))}) != nil {
			return
		}
	}
	file.Close(1, nil)
}

// A pager and a loop in a script get the same output as a file does.
func TestSlowReaderGetsAllOutput(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var pageTime time.Duration
		addr, httpClient := serveSlowKeys(t, &pageTime)
		run := func(args string, out *slowReader) string {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			out.onWrite = func(p []byte) error {
				if string(p) == "ready\n" {
					interrupt()
				}
				return nil
			}
			a := &app{App: &cli.App{Stdout: out, Stderr: io.Discard, Env: []string{cli.NodesVariable + "=" + addr}, Timeouts: client.Config{HTTPClient: httpClient, ReadTimeout: 10 * time.Second}}}
			root := a.rootCommand()
			root.SetArgs(strings.Fields(args))
			if err := root.ExecuteContext(ctx); err != nil {
				t.Errorf("%s: %v", args, err)
			}
			return out.got.String()
		}
		for args, lines := range map[string]int{
			"list": slowKeys, "list --values --timeout 2s": slowKeys, "list --values --snapshot": slowKeys, "get --prefix k/": slowKeys,
			"export": slowKeys + 1, "export --snapshot": slowKeys + 1, "watch --initial --values": slowKeys + 2,
			"list --snapshot --column /0": slowKeys + 1, "count": 1, "du": 3, "backup -": 0,
		} {
			want := run(args, &slowReader{})
			if got := strings.Count(want, "\n"); lines > 0 && got != lines {
				t.Errorf("%s prints %d lines, want %d", args, got, lines)
			}
			for _, reader := range []*slowReader{{pause: 10 * time.Minute}, {perByte: 5 * time.Millisecond}} {
				got := run(args, reader)
				if args == "backup -" { // its header has the time
					if _, _, err := backupfile.Verify(&reader.got, func(*backupfile.Header, int) {}); err != nil {
						t.Errorf("the backup: %v", err)
					}
				} else if got != want {
					t.Errorf("%s: a slow reader gets %d bytes, want %d", args, len(got), len(want))
				}
			}
		}
		pageTime = 8 * time.Second // so that two pages take longer than the default of --timeout
		if got := run("count", &slowReader{}); got != fmt.Sprintln(slowKeys) {
			t.Errorf("a long count: %q", got)
		}
		time.Sleep(time.Minute) // until the server has seen the watches end
	})
}
