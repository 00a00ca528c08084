package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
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
		for i := range slowKeys {
			if !yield(client.Item{Key: fmt.Sprintf("k/%04d", i), Value: bytes.Repeat([]byte("v"), slowValueBytes)}, nil) {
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
			a := &app{stdout: out, stderr: io.Discard, env: []string{nodesVariable + "=" + addr}, timeouts: client.Config{HTTPClient: httpClient, ReadTimeout: 10 * time.Second}}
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
			"count": 1, "du": 3, "backup -": 0,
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

// writePieces writes 64 numbered lines of 64 KiB, and returns them and the longest time that a write took.
func writePieces(w io.Writer) (all string, longest time.Duration, err error) {
	var text strings.Builder
	for i := 0; i < 64 && err == nil; i++ {
		piece, began := fmt.Sprintf("%65535d\n", i), time.Now()
		_, err = io.WriteString(w, piece)
		text.WriteString(piece)
		longest = max(longest, time.Since(began))
	}
	return text.String(), longest, err
}

func TestBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		reader         slowReader
		noDir, hasFile bool
		longest        time.Duration // of a write
	}{
		"a reader that keeps up needs no file": {reader: slowReader{pause: 4 * time.Second, perByte: 500 * time.Nanosecond}, longest: 5 * time.Second},
		"a reader that pauses":                 {reader: slowReader{pause: time.Hour}, hasFile: true, longest: backlogPatience},
		"a reader that catches up midway":      {reader: slowReader{pause: 6 * time.Second}, hasFile: true, longest: backlogPatience},
		"without TMPDIR writes wait":           {reader: slowReader{pause: time.Hour}, noDir: true, longest: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			if c.noDir {
				t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
			}
			synctest.Test(t, func(t *testing.T) {
				var want string
				err := withBacklog(t.Context(), &c.reader, 0, func(w io.Writer) (err error) {
					var longest time.Duration
					want, longest, err = writePieces(w)
					if hasFile := w.(*backlog).file != nil; longest > c.longest || hasFile != c.hasFile {
						t.Errorf("a write took %v; file: %v", longest, hasFile)
					}
					return err
				})
				if err != nil || c.reader.got.String() != want {
					t.Errorf("%d of %d bytes, or in another order: %v", c.reader.got.Len(), len(want), err)
				}
			})
		})
	}
}

// Output that is left in the backlog makes the command fail.
func TestBacklogThatIsNotDelivered(t *testing.T) {
	for _, want := range []error{syscall.ENOSPC, context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			reader := &slowReader{pause: time.Hour, onWrite: func([]byte) error {
				if interrupt(); want == context.Canceled {
					return nil
				}
				return want
			}}
			err := withBacklog(ctx, reader, 0, func(w io.Writer) error {
				_, _, err := writePieces(w)
				return err
			})
			if !errors.Is(err, want) || reader.got.Len() > 64<<10 {
				t.Errorf("%v after %d bytes, want %v", err, reader.got.Len(), want)
			}
		})
	}
}
