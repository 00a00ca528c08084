package web_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// mockKeys are the keys of an invented cluster.
type mockKeys struct {
	mu        sync.Mutex
	items     map[string]mockItem
	version   int
	events    []string      // of the watch, complete with their ids
	changed   chan struct{} // closed at the next event
	cutAfter  int           // ends every stream after so many events; 0: never
	refusals  int           // number of the next watches that get 503
	listings  int           // number of requests for listings
	tagFormat string        // of the ETag of a read, as a proxy alters it; "": unaltered
}

type mockItem struct {
	value, kind string
	version     int
	ttl         time.Duration
}

func newKeys() *mockKeys {
	k := &mockKeys{items: map[string]mockItem{}, version: 1000, changed: make(chan struct{})}
	for i := range 40 {
		k.put(fmt.Sprintf("stock/sku-%d", 8801+i), mockItem{value: fmt.Sprintf(`{"sku":"%d","in_stock":%d}`, 8801+i, 7*i), kind: api.TypeJSON})
	}
	k.put("stock/sku-8841", mockItem{kind: api.TypeJSON, value: `{"sku":"8841","name":"Winter boots, size 42","in_stock":318,"reserved":27,"price":{"amount":8990,"currency":"EUR"},"halls":["hall-1","hall-3"],"serial":12345678901234567890,"none":[],"checked":"2026-12-20T13:55:02Z"}`})
	k.put("stock/low", mockItem{value: "3", kind: "text/plain", ttl: 41 * time.Second})
	k.put("stock/archive/2025", mockItem{value: "closed", kind: "text/plain"})
	k.put("acct/fees", mockItem{value: "1310", kind: "text/plain"})
	k.put(markup, mockItem{value: markup, kind: "text/html"})
	k.put("photo", mockItem{value: "\xff\xd8\xff\xe0\x00\x10JFIF\x00 and more bytes than one line", kind: "image/jpeg"})
	k.put("user:7", mockItem{value: "3:age,1:7,4:name,4:Zoë,4:note,8:a,1:b,\n\x00,5:photo,2:\xff\xd8,", kind: keyformat.RedisHash})
	k.put("user:7:scores", mockItem{value: "3:ada,2:10,3:bob,3:9.5,3:eve,3:inf,3:joe,4:-inf,", kind: keyformat.RedisSortedSet})
	k.put("user:7:tags", mockItem{value: "3:new,3:vip,", kind: keyformat.RedisSet})
	k.events = nil
	return k
}

// markup would run a script if the page took it for HTML.
const markup = `<img src=x onerror="window.pwned=1">`

func (k *mockKeys) put(key string, it mockItem) {
	k.version++
	it.version = k.version
	k.items[key] = it
	k.event("put", map[string]any{"key": key, "value": it.value, "version": it.version})
}

// event adds an event. mu is held, or k is new.
func (k *mockKeys) event(name string, data map[string]any) {
	text, err := json.Marshal(data)
	if err != nil {
		panic(err)
	}
	k.events = append(k.events, fmt.Sprintf("event: %s\ndata: %s\nid: %d\n\n", name, text, len(k.events)+1))
	close(k.changed)
	k.changed = make(chan struct{})
}

// set changes a key as another client would.
func (k *mockKeys) set(key, value string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	it := k.items[key]
	it.value = value
	k.put(key, it)
}

// emit sends an event to the watches.
func (k *mockKeys) emit(name string, data map[string]any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.event(name, data)
}

func (k *mockKeys) get(key string) mockItem {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.items[key]
}

func (k *mockKeys) serve(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case r.URL.Path == api.PathWatch:
		k.watch(w, r)
	case r.URL.Path == api.PathKV:
		k.list(w, r.URL.Query())
	case strings.HasPrefix(r.URL.EscapedPath(), api.PathKV+"/"):
		key, err := url.PathUnescape(strings.TrimPrefix(r.URL.EscapedPath(), api.PathKV+"/"))
		if err != nil {
			panic(err)
		}
		k.one(w, r, key)
	default:
		return false
	}
	return true
}

func (k *mockKeys) list(w http.ResponseWriter, q url.Values) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.listings++
	prefix, delimiter, start, end := q.Get("prefix"), q.Get("delimiter"), max(q.Get("start"), q.Get("cursor")), q.Get("end")
	keys := slices.Sorted(maps.Keys(k.items))
	if q.Has(api.QueryReverse) { // only for a first page
		slices.Reverse(keys)
	}
	limit, err := strconv.Atoi(q.Get("limit"))
	if err != nil {
		limit = 100
	}
	items, folders, next := []map[string]any{}, []string{}, ""
	for _, key := range keys {
		if !strings.HasPrefix(key, prefix) || key < start || end != "" && key >= end {
			continue
		}
		if len(items) == min(limit, 14) {
			next = key
			break
		}
		if i := strings.Index(key[len(prefix):], delimiter); delimiter != "" && i >= 0 {
			if folder := key[:len(prefix)+i+1]; !slices.Contains(folders, folder) {
				folders = append(folders, folder)
			}
			continue
		}
		it := k.items[key]
		row := map[string]any{"key": key, "version": it.version, "size": len(it.value)}
		if !q.Has(api.QueryKeysOnly) {
			row["value_b64"] = []byte(it.value)
		}
		if it.ttl > 0 {
			row["ttl_ms"] = it.ttl.Milliseconds()
		}
		items = append(items, row)
	}
	page := map[string]any{"items": items, "prefixes": folders}
	if next != "" {
		page["next_cursor"] = next
	}
	answer(w, page)
}

func (k *mockKeys) one(w http.ResponseWriter, r *http.Request, key string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	it, ok := k.items[key]
	tag := fmt.Sprintf("%q", strconv.Itoa(it.version))
	if r.Method != http.MethodGet && (r.Header.Get("If-Match") != "" && r.Header.Get("If-Match") != tag || r.Header.Get("If-None-Match") == "*" && ok) {
		refuse(w, http.StatusPreconditionFailed, "condition_failed", "the condition does not hold")
		return
	}
	switch r.Method {
	case http.MethodPut:
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(err)
		}
		if r.URL.Query().Get(api.QueryKeepTTL) != "true" {
			it.ttl, _ = time.ParseDuration(r.URL.Query().Get(api.QueryTTL))
		}
		k.put(key, mockItem{value: string(body), kind: r.Header.Get("Content-Type"), ttl: it.ttl})
	case http.MethodDelete:
		delete(k.items, key)
		k.event("delete", map[string]any{"key": key, "version": it.version + 1})
		w.WriteHeader(http.StatusNoContent)
	default:
		if !ok {
			refuse(w, http.StatusNotFound, "not_found", "there is no such key")
			return
		}
		w.Header().Set("ETag", fmt.Sprintf(cmp.Or(k.tagFormat, `"%d"`), it.version))
		w.Header().Set("Content-Type", it.kind)
		w.Header().Set(api.HeaderPartition, "34")
		if it.ttl > 0 {
			w.Header().Set(api.HeaderTTLMs, strconv.FormatInt(it.ttl.Milliseconds(), 10))
		}
		_, _ = io.WriteString(w, it.value)
	}
}

// watch sends the events that follow Last-Event-ID, or that come from now on.
func (k *mockKeys) watch(w http.ResponseWriter, r *http.Request) {
	k.mu.Lock()
	at := len(k.events)
	if id, err := strconv.Atoi(r.Header.Get(api.HeaderLastEventID)); err == nil {
		at = id
	}
	key, refused := r.URL.Query().Get(api.QueryKey), k.refusals > 0
	k.refusals--
	k.mu.Unlock()
	if refused {
		refuse(w, http.StatusServiceUnavailable, "unavailable", "the partition has no majority")
		return
	}
	w.Header().Set("Content-Type", api.TypeEventStream)
	if r.URL.Query().Get(api.QueryInitial) == "true" {
		_, _ = io.WriteString(w, "event: reset\ndata: {}\nid:\n\n")
		for _, version := range []int{2, 1, 2} {
			fmt.Fprintf(w, "event: put\ndata: {\"key\":%q,\"value\":\"v%d\",\"version\":%d}\n\n", key, version, version)
		}
	}
	fmt.Fprintf(w, "event: ready\ndata: {\"cursor\":\"%d\"}\nid: %d\n\n", at, at)
	for sent := 0; ; sent++ {
		_ = http.NewResponseController(w).Flush()
		k.mu.Lock()
		changed, cut := k.changed, k.cutAfter
		var event string
		if at < len(k.events) {
			event = k.events[at]
		}
		k.mu.Unlock()
		if cut > 0 && sent >= cut {
			return
		}
		if event != "" {
			_, _ = io.WriteString(w, event)
			at++
			continue
		}
		select {
		case <-changed:
			sent--
		case <-r.Context().Done():
			return
		}
	}
}
