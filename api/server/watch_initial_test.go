package server_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/change"
)

// fakeOpener has watches that list all pages, and then apply one change. The cursor "old" is too old.
type fakeOpener struct{ fakeWatches }

func (f *fakeOpener) OpenWatch(ctx context.Context, r watch.Request) (server.Watch, error) {
	if r.Cursor == "old" {
		return nil, api.ErrCursorTooOld
	}
	return f.fakeWatches.OpenWatch(ctx, r)
}

func (*fakeWatch) Fill(ctx context.Context, c watch.Copy) error {
	err := c.Reset()
	for more := true; more && err == nil; {
		more, err = c.ListNext(ctx)
	}
	if err != nil {
		return err
	}
	return c.Apply(newChange(change.Delete, "a", ""))
}

const (
	resetEvent  = "event: reset\ndata: {}\nid:\n\n"
	deleteEvent = "event: delete\ndata: {\"key\":\"a\",\"version\":17}\n\n"
	readyEvent  = "event: ready\ndata: {\"cursor\":\"c0\"}\nid: c0\n\n"
)

func storeWith(items ...keys.Item) *fakeStore {
	store := newFakeStore()
	for _, it := range items {
		store.items[string(it.Key)] = it
	}
	return store
}

func TestWatchWithState(t *testing.T) {
	expiring := itemOf("ab", []byte("v"), 2)
	expiring.TTL = time.Second
	store := storeWith(itemOf("a", nil, 1), itemOf("b", nil, 3), expiring)
	const a = "event: put\ndata: {\"key\":\"a\",\"value\":\"\",\"version\":1}\n\n"
	const ab = "event: put\ndata: {\"key\":\"ab\",\"value\":\"v\",\"version\":2,\"ttl_ms\":1000}\n\n"
	bubble(t, server.Config{PageBytes: 1}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
		for _, c := range []struct{ query, cursor, want string }{
			{"prefix=a&initial=true", "", resetEvent + a + ab + deleteEvent},
			{"prefix=a&initial=true", "old", resetEvent + a + ab + deleteEvent},
			{"prefix=a&initial=true", "c9", ""},
			{"prefix=a&initial=false", "", ""},
			{"key=a&initial=true", "", resetEvent + a + deleteEvent},
			{"key=c&initial=true", "", resetEvent + deleteEvent},
			{"key=a", "", ""},
		} {
			_, r := watching(t, l, "/v1/watch?"+c.query, "Last-Event-ID: "+c.cursor)
			if got := lines(t, r, strings.Count(c.want, "\n\n")+1); got != c.want+readyEvent {
				t.Errorf("%s from %q: got\n%s", c.query, c.cursor, got)
			}
		}
		for query, want := range map[string]int{
			"initial=true&cursor=c1": 400, "initial=1": 400, "key=": 400, "key=a&prefix=": 400, "key=a&cursor=old": 410,
			"key=" + strings.Repeat("a", 1025): 413,
		} {
			if resp, _ := watching(t, l, "/v1/watch?"+query); resp.StatusCode != want {
				t.Errorf("%.30s: %d, want %d", query, resp.StatusCode, want)
			}
		}
	}, server.WithWatches(&fakeOpener{}))
}

// A page waits for memory. A client that does not take it loses it when others wait, and gets no cursor.
func TestWatchStateAndMemory(t *testing.T) {
	store := storeWith(itemOf("a", make([]byte, 1<<20), 1))
	bubble(t, server.Config{}, store, func(t *testing.T, s *server.Server, l *pipeListener) {
		pool := s.Memory().Clients
		others := budget.Claim{Pool: pool}
		others.Set(pool.Size())
		_, r := watching(t, l, "/v1/watch?initial=true")
		if got := lines(t, r, 2); got != resetEvent+": \n\n" {
			t.Fatalf("without memory: %.100q", got)
		}
		others.Release()
		time.Sleep(time.Second)
		synctest.Wait()
		if used := pool.Used(); used < 1<<20 || used > 2<<20 {
			t.Errorf("a page of 1 MiB counts as %d bytes", used)
		}
		others.Set(pool.Size())
		time.Sleep(5 * time.Second)
		others.Release()
		if rest, err := io.ReadAll(r); err == nil || strings.Contains(string(rest), "id:") || pool.Used() != 0 || pool.Stats().Evicted != 1 {
			t.Errorf("got %.100q, %v; %d bytes stay taken; %+v", rest, err, pool.Used(), pool.Stats())
		}
	}, server.WithWatches(&fakeOpener{}))
}

// The state has several pages of the largest values. They change while the client has read only the beginning.
func TestWatchStateOfNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const keys = 10
		s, addr := serveNode(t, cluster.Config{Partitions: 4})
		value := func(round int) string { return strings.Repeat(fmt.Sprint(round), 1<<20) }
		write := func(round int) {
			for i := range keys {
				if w := do(t, s, call{method: "PUT", target: fmt.Sprint("/v1/kv/p/", i), body: value(round)}); w.Code/100 != 2 {
					t.Fatal(w.Code, w.Body)
				}
			}
		}
		write(1)
		resp, err := httpClient(t).Get("http://" + addr + "/v1/watch?prefix=p/&initial=true")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		r := bufio.NewReader(resp.Body)
		if got := lines(t, r, 1); got != resetEvent {
			t.Fatal(got)
		}
		write(2)
		write(3)
		state := map[string]string{}
		for ready := false; !ready; {
			var c api.WatchChange
			name, data, _ := strings.Cut(lines(t, r, 1), "\ndata: ")
			if ready = name == "event: ready"; name == "event: put" {
				if err := c.UnmarshalJSON([]byte(data)); err != nil || len(c.Value) != 1<<20 {
					t.Fatalf("%.100s: %v", data, err)
				}
				state[string(c.Key)] = string(c.Value)
			}
		}
		for i := range keys {
			if got := state[fmt.Sprint("p/", i)]; got != value(3) {
				t.Errorf("key %d is %.10q", i, got)
			}
		}
	})
}
