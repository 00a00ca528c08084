package server_test

import (
	"context"
	"net/http"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// observedStore calls listed before each page.
type observedStore struct {
	*fakeStore
	listed func(listing.List)
}

func (s observedStore) List(ctx context.Context, q listing.List) (listing.Page, error) {
	s.listed(q)
	return s.fakeStore.List(ctx, q)
}

func TestCursorKeepsSnapshot(t *testing.T) {
	var last listing.List
	s := newServer(t, server.Config{}, observedStore{newFakeStore(), func(q listing.List) { last = q }})
	listStore(t, s)
	plain, cursor := getPage(t, s, "/v1/kv?limit=1").NextCursor, getPage(t, s, "/v1/kv?prefix=a/&limit=1&consistency=snapshot").NextCursor
	folded := getPage(t, s, "/v1/kv?limit=1&delimiter=/").NextCursor
	if getPage(t, s, "/v1/kv?cursor="+cursor); !last.Snapshot || last.Stream != nil || string(last.Prefix) != "a/" {
		t.Errorf("the second page is %+v", last)
	}
	for query, name := range map[string]string{
		"consistency=stale":                         "consistency",
		"consistency=snapshot&delimiter=/":          "delimiter",
		"consistency=snapshot&cursor=" + plain:      "consistency",
		"consistency=snapshot&cursor=" + folded:     "consistency",
		"consistency=linearizable&cursor=" + cursor: "consistency",
	} {
		w := do(t, s, call{method: "GET", target: "/v1/kv?" + query})
		if p := problem(t, "GET", w); w.Code != http.StatusBadRequest || p.Where != `query parameter "`+name+`"` {
			t.Errorf("%s: %d %+v", query, w.Code, p)
		}
	}
}

func TestPagesOfAStreamShareTheirMoment(t *testing.T) {
	var pages []listing.List
	store := observedStore{newFakeStore(), func(q listing.List) { pages = append(pages, q) }}
	store.pageSize = 3
	s := newServer(t, server.Config{}, store)
	listStore(t, s)
	checkStream(t, s, "/v1/kv?prefix=a/&consistency=snapshot", []string{"a/1", "a/2", "a/3", "a/4", "a/5"})
	if len(pages) != 2 || pages[0].Stream == nil || pages[0].Stream != pages[1].Stream || pages[0].Continued || !pages[1].Continued {
		t.Errorf("%+v", pages)
	}
}

// overloadedStore refuses every second page.
type overloadedStore struct {
	*fakeStore
	calls int
}

func (s *overloadedStore) List(ctx context.Context, q listing.List) (listing.Page, error) {
	if s.calls++; s.calls%2 == 0 {
		return listing.Page{}, api.ErrOverloaded
	}
	return s.fakeStore.List(ctx, q)
}

// A client cannot continue a snapshot that was cut.
func TestSnapshotStreamWaitsForAnOverloadedNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		store := &overloadedStore{fakeStore: newFakeStore()}
		store.pageSize = 3
		s := newServer(t, server.Config{}, store)
		listStore(t, s)
		checkStream(t, s, "/v1/kv?prefix=a/&consistency=snapshot", []string{"a/1", "a/2", "a/3", "a/4", "a/5"})
	})
}

func TestSnapshotStreamsAreLimited(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		begun, finish := make(chan struct{}, 17), make(chan struct{})
		s := newServer(t, server.Config{}, observedStore{newFakeStore(), func(q listing.List) {
			if q.Stream != nil {
				begun <- struct{}{}
				<-finish
			}
		}})
		const target = "/v1/kv?consistency=snapshot&keys_only=true&limit=1"
		stream := call{method: "GET", target: target, header: []string{"Accept: " + api.TypeNDJSON}}
		var streams sync.WaitGroup
		for range 16 {
			streams.Go(func() { do(t, s, stream) })
			<-begun
		}
		if w := do(t, s, stream); w.Code != http.StatusTooManyRequests || problem(t, "GET", w).Limit != 16 {
			t.Errorf("one more: %d %s", w.Code, w.Body)
		}
		getPage(t, s, target)
		checkStream(t, s, "/v1/kv", nil)
		close(finish)
		streams.Wait()
		checkStream(t, s, target, nil)
	})
}
