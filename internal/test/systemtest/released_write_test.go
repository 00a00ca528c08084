package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/rot"
)

const (
	accountPrefix   = "account/"
	transferWorkers = 4
)

func transferCount(worker int) string { return fmt.Sprintf("transfers/%d", worker) }

// TestWriteReleasedData writes the data directories and archives in releasedDir with the latest release. It needs python3.
// It is not a test; scripts/snapshot-release.sh runs it.
func TestWriteReleasedData(t *testing.T) {
	dir := dirToRecord(t, ".")
	for _, killed := range []bool{false, true} {
		name := filepath.Join(dir, "stopped")
		if killed {
			name = filepath.Join(dir, "killed") // its raft log has entries that the engine lacks
		}
		w := newWriter(t, "4")
		redis := openRedisPort(w.f)
		w.f.StartReady(0)
		w.keys()
		w.indexes()
		rest := func() {
			w.locks()
			w.transactions()
			w.ledgers()
			w.orders()
			w.redisValues(redis)
			w.archiveProblem()
			w.groupReport()
		}
		if killed {
			rest() // without the worker, which is slow to start: the engine syncs after a second
		} else {
			w.archives(filepath.Join(dir, "archives"), func() {
				rest()
				w.consumerGroup()
			})
		}
		w.transfers(killed)
		w.save(w.f.Nodes[0].Dir, name)
	}
	writeDamaged(t, filepath.Join(dir, "damaged"))
	writeChangedNames(t, filepath.Join(dir, "changes"))
	writeSites(t, filepath.Join(dir, "sites"))
	writeStandbyAhead(t, filepath.Join(dir, "sites", "ahead"))
	writeAbsence(t, filepath.Join(dir, "absence.json"))
}

// dirToRecord creates a directory among the data of the commit that -released names. Without -write-released-data it skips the test.
func dirToRecord(t *testing.T, name string) string {
	t.Helper()
	if !*writeReleased || fleet.ReleasedFlag() == "" {
		t.Skip("only with -write-released-data and -released")
	}
	dir := filepath.Join(releasedDir, fleet.ReleasedFlag(), name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// writer fills a data directory and records what is in it.
type writer struct {
	t      *testing.T
	f      *fleet.Fleet
	record record
}

// newWriter returns a writer with one node of the released build, which is not started yet.
func newWriter(t *testing.T, partitions string) *writer {
	f := fleet.New(t, 1)
	f.Use(fleet.Released(t), 0)
	f.Extra = []string{"--partitions", partitions}
	return &writer{t: t, f: f, record: record{Versions: make(map[string]int64)}}
}

func (w *writer) stop() {
	w.t.Helper()
	if err := w.f.Nodes[0].Stop(); err != nil {
		w.t.Fatal(err)
	}
}

// save packs dir into name.tar.gz, and writes the record to name.json.
func (w *writer) save(dir, name string) {
	w.t.Helper()
	writeJSON(w.t, name+".json", &w.record)
	pack(w.t, dir, name+".tar.gz")
}

func writeJSON(t *testing.T, name string, v any) {
	t.Helper()
	b, err := json.MarshalIndent(v, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, append(b, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

// do sends a request, and checks the status of the response.
func (w *writer) do(status int, x exchange) answer {
	w.t.Helper()
	a := x.send(w.t, w.f)
	if a.Status != status {
		w.t.Fatalf("%s %s: status %d, not %d: %s", x.Method, x.Path, a.Status, status, a.Body)
	}
	return a
}

// keep sends a request, and records the response.
func (w *writer) keep(status int, x exchange) {
	w.t.Helper()
	x.Answer = w.do(status, x)
	w.record.Exchanges = append(w.record.Exchanges, x)
}

func (w *writer) put(key, query, contentType, value string) {
	w.t.Helper()
	x := exchange{Method: http.MethodPut, Path: keyPath(key) + query, Header: map[string]string{"Content-Type": contentType}, Body: value}
	a := x.send(w.t, w.f)
	version, err := strconv.ParseInt(strings.Trim(a.Header["Etag"], `"`), 10, 64)
	if err != nil {
		w.t.Fatalf("put %q: status %d: %s", key, a.Status, a.Body)
	}
	w.record.Versions[key] = version
}

func keyPath(key string) string { return "/v1/kv/" + url.PathEscape(key) }

func (w *writer) keys() {
	w.t.Helper()
	var long strings.Builder // over 64 KiB, so that it is stored in chunks
	for i := range 20_000 {
		fmt.Fprintf(&long, "line %d\n", i)
	}
	w.put("data/text", "", "text/plain; charset=utf-8", "first")
	w.put("data/text", "", "text/plain; charset=utf-8", "second")
	w.put("data/json", "?ttl=1000h", "application/json", `{"a":[1,2,3]}`)
	w.put("data/empty", "", "application/octet-stream", "")
	w.put("data/\x00\xff/ ?%", "", "image/png", "\x89PNG\x00\xff")
	w.put("data/long", "", "text/plain", long.String())
	w.put("data/long with TTL", "?ttl=87600h", "text/plain", long.String()[:70_000])
	w.put("data/{tag}/1", "", "application/octet-stream", "hash tag")
	for i := range 20 {
		w.put(fmt.Sprintf("data/many/%02d", i), "", "application/octet-stream", strings.Repeat("x", i))
	}
	w.put("data/deleted", "", "text/plain", "deleted")
	w.do(http.StatusNoContent, exchange{Method: http.MethodDelete, Path: keyPath("data/deleted")})
	w.put("data/expired", "?ttl=1ms", "text/plain", "expired")
	w.f.Eventually("the key has expired", func() bool {
		x := exchange{Method: http.MethodGet, Path: keyPath("data/expired")}
		return x.send(w.t, w.f).Status == http.StatusNotFound
	})
	for key := range w.record.Versions {
		status := http.StatusOK
		if key == "data/deleted" || key == "data/expired" {
			status = http.StatusNotFound
		}
		w.keep(status, exchange{Method: http.MethodGet, Path: keyPath(key)})
	}
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: "/v1/kv?prefix=data/&keys_only=true&limit=1000"})
	page := w.do(http.StatusOK, exchange{Method: http.MethodGet, Path: "/v1/kv?prefix=data/many/&limit=5"})
	var next struct {
		Cursor string `json:"next_cursor"`
	}
	if err := json.Unmarshal([]byte(page.Body), &next); err != nil || next.Cursor == "" {
		w.t.Fatalf("no cursor: %v: %s", err, page.Body)
	}
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: "/v1/kv?cursor=" + next.Cursor})
}

func (w *writer) locks() {
	w.t.Helper()
	const path = "/v1/locks/ledger"
	held := w.do(http.StatusCreated, exchange{Method: http.MethodPost, Path: path, Body: `{"owner":"worker-7","ttl":"24h"}`})
	var lock struct {
		Token int64 `json:"token"`
	}
	if err := json.Unmarshal([]byte(held.Body), &lock); err != nil {
		w.t.Fatal(err)
	}
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: path})
	w.keep(http.StatusLocked, exchange{Method: http.MethodPost, Path: path, Body: `{"owner":"worker-8"}`})
	w.keep(http.StatusGone, exchange{Method: http.MethodPut, Path: fmt.Sprintf("%s?token=%d", path, lock.Token+1)})
	w.keep(http.StatusOK, exchange{Method: http.MethodPut, Path: fmt.Sprintf("%s?token=%d", path, lock.Token)})
}

func (w *writer) transactions() {
	w.t.Helper()
	const path = "/v1/txn"
	for i, c := range []struct {
		status int
		body   string
	}{
		{http.StatusOK, `{"then":[{"op":"put","key":"txn/a","value":"1"},{"op":"put","key":"txn/b","value":"2"},{"op":"add","key":"txn/c","by":3}]}`},
		{http.StatusOK, `{"then":[{"op":"add","key":"txn/a","by":1},{"op":"add","key":"txn/b","by":1},{"op":"delete","key":"txn/c"}],"protocol":"2pc"}`},
		{http.StatusOK, `{"then":[{"op":"add","key":"txn/a","by":1},{"op":"add","key":"txn/b","by":1},{"op":"get","key":"txn/c"}],"protocol":"3pc"}`},
		{http.StatusPreconditionFailed, `{"if":[{"key":"txn/a","value":"other"}],"then":[{"op":"put","key":"txn/a","value":"9"}]}`},
	} {
		x := exchange{Method: http.MethodPost, Path: path, Header: map[string]string{"Idempotency-Key": fmt.Sprintf("order-%d", i)}, Body: c.body}
		first := w.do(c.status, x)
		w.keep(c.status, x)
		var result struct {
			Txn string `json:"txn"`
		}
		if err := json.Unmarshal([]byte(first.Body), &result); err != nil {
			w.t.Fatal(err)
		}
		w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: path + "/" + result.Txn})
	}
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: "/v1/kv?prefix=txn/"})
}

// transfers runs workers that move money between accounts. With kill, the node is killed meanwhile.
func (w *writer) transfers(kill bool) {
	w.t.Helper()
	ctx, stop := context.WithCancel(w.t.Context())
	defer stop()
	w.record.Transfers = make([]int, transferWorkers)
	c := w.f.Client()
	defer c.Close()
	var wg sync.WaitGroup
	for i := range transferWorkers {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				from, to := fmt.Sprint(accountPrefix, (i+n)%7), fmt.Sprint(accountPrefix, (i+2*n+3)%7)
				_, err := c.Transact(w.t.Context(), client.NewTxn(client.Protocol("2pc")).Add(from, -1).Add(to, 1).Add(transferCount(i), 1))
				if err != nil {
					return // the node was killed
				}
				w.record.Transfers[i]++
			}
		})
	}
	w.f.Pause(300 * time.Millisecond)
	if kill {
		w.f.Nodes[0].Kill()
	}
	stop()
	wg.Wait()
	if !kill {
		w.stop()
	}
}

// archiveProblem reports a failing archive, which the metadata group stores.
func (w *writer) archiveProblem() {
	w.t.Helper()
	c := w.f.Client()
	defer c.Close()
	w.record.ArchiveProblem = "its bucket is full"
	if err := c.ReportArchiveProblem(w.t.Context(), "failing", 0, time.Hour, w.record.ArchiveProblem); err != nil {
		w.t.Fatal(err)
	}
}

// writeDamaged writes a data directory whose only replica has lost a key. It has a lost range, and the table that was set aside.
func writeDamaged(t *testing.T, name string) {
	const middle = "the middle of the value"
	w := newWriter(t, "1")
	w.f.StartReady(0)
	w.put("value/lost", "", "text/plain", strings.Repeat("a", 50_000)+middle+strings.Repeat("b", 50_000))
	w.put("value/kept", "", "text/plain", "kept")
	delete(w.record.Versions, "value/lost") // it cannot be written either
	w.stop()
	damageText(t, w.f.Nodes[0], rot.Sector, middle)
	w.f.StartReady(0)
	lost := exchange{Method: http.MethodGet, Path: keyPath("value/lost")}
	w.do(http.StatusInternalServerError, lost)
	w.f.Eventually("the table is set aside", func() bool {
		tables, _ := os.ReadDir(datadir.Damaged(w.f.Nodes[0].Dir)) // the first table creates the directory
		return len(tables) > 0
	})
	w.keep(http.StatusInternalServerError, lost)
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: keyPath("value/kept")})
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: api.PathLost})
	w.stop()
	w.save(w.f.Nodes[0].Dir, name)
}
