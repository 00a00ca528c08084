//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// tracerPrefix lies within that of probeIndex, so the index entries of a run contain tracers too.
const tracerPrefix = "probe/traced/"

// tracerPattern matches a tracer: a text that occurs in only one key or one value. It is random, so no flipped bit turns it into another.
var tracerPattern = regexp.MustCompile(`tracer-[0-9a-f]{16}`)

// tracer is what a run knows of one such text. No request that has carried it has an unknown outcome, so no copy of one can come late.
type tracer struct {
	text, what string
	since      time.Time // when it was known to be stored, or to be gone
	gone       bool      // otherwise it stays for ever
	inRecords  bool      // the record of a transaction may contain it
	expired    bool      // a standby may still have it
}

// tracedItem is a key whose name and value contain tracers.
type tracedItem struct {
	key, name, value string // name is "" once a request with the key has failed
	inRecords        bool
	expires          bool
}

func (it *tracedItem) body() []byte { return fmt.Appendf(nil, `{"n":%q}`, it.value) }

// tracedItems writes and deletes keys with tracers. Any goroutine may call tracers. The other methods belong to one goroutine at a time.
type tracedItems struct {
	*trace
	client *client.Client // never retries
	rng    *rand.Rand

	doomed []*tracedItem     // these are yet to be deleted, or to expire
	values map[string]string // of the keys that stay; "" for those that are gone

	mu    sync.Mutex // guards known
	known []tracer
}

func (t *tracedItems) tracers() []tracer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.known)
}

func (t *tracedItems) newTracer() string { return fmt.Sprintf("tracer-%016x", t.rng.Uint64()) }

// note records the fate of a tracer of an item.
func (t *tracedItems) note(it *tracedItem, text, what string, gone bool) {
	t.line("%s is %s", text, what)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known = append(t.known, tracer{text, what, time.Now(), gone, it.inRecords, it.expires})
}

// send sends one request, and reports whether it has succeeded.
func (t *tracedItems) send(ctx context.Context, what string, request func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := request(ctx)
	t.line("%s: %v", what, err)
	return err == nil
}

// churn writes some items in each way, and deletes some items after a pause.
func (t *tracedItems) churn(ctx context.Context) {
	const longestTTL = time.Second
	tag := fmt.Sprintf("{%d}", t.rng.IntN(100))
	written := slices.Concat(t.put(ctx, 0), t.put(ctx, 0), t.put(ctx, 0), t.transact(ctx, tag), t.transact(ctx, ""))
	t.doomed = append(t.doomed, t.put(ctx, between(t.rng, time.Millisecond, longestTTL))...)
	routine.Sleep(ctx, between(t.rng, 0, 2*longestTTL))
	for _, it := range written {
		switch t.rng.IntN(5) {
		case 0:
			t.keep(it)
		case 1:
			t.overwrite(ctx, it)
		default:
			t.doomed = append(t.doomed, it)
		}
	}
	// Half of them stay until a later call, so that they have reached the tables when they are deleted.
	t.doomed = slices.DeleteFunc(t.doomed, func(it *tracedItem) bool { return t.rng.IntN(2) == 0 && t.remove(ctx, it) })
}

func (t *tracedItems) newItem(tag string) *tracedItem {
	name := t.newTracer()
	return &tracedItem{key: tracerPrefix + tag + name, name: name, value: t.newTracer()}
}

// put writes an item, with a TTL unless that is 0. It returns none if the request fails.
func (t *tracedItems) put(ctx context.Context, ttl time.Duration) []*tracedItem {
	it := t.newItem("")
	it.expires = ttl > 0
	if !t.store(ctx, it, ttl) {
		return nil
	}
	return []*tracedItem{it}
}

func (t *tracedItems) store(ctx context.Context, it *tracedItem, ttl time.Duration) bool {
	return t.send(ctx, fmt.Sprintf("put %s = %s for %v", it.key, it.value, ttl), func(ctx context.Context) error {
		if ttl > 0 {
			return errorOf(t.client.Put(ctx, it.key, it.body(), client.TTL(ttl)))
		}
		return errorOf(t.client.Put(ctx, it.key, it.body()))
	})
}

// transact writes two items in one transaction. With a tag they are in one partition.
func (t *tracedItems) transact(ctx context.Context, tag string) []*tracedItem {
	items := []*tracedItem{t.newItem(tag), t.newItem(tag)}
	txn := client.NewTxn(client.Protocol(pick(t.rng, api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC)))
	if tag != "" {
		txn = client.NewTxn()
	}
	what := "transaction"
	for _, it := range items {
		it.inRecords = true
		txn.Put(it.key, it.body()).Get(it.key)
		what += fmt.Sprintf(", put %s = %s", it.key, it.value)
	}
	if !t.send(ctx, what, func(ctx context.Context) error { return errorOf(t.client.Transact(ctx, txn)) }) {
		return nil
	}
	return items
}

func (t *tracedItems) keep(it *tracedItem) {
	t.values[it.key] = string(it.body())
	t.note(it, it.name, "the name of a live key", false)
	t.note(it, it.value, "a live value", false)
}

func (t *tracedItems) overwrite(ctx context.Context, it *tracedItem) {
	old := it.value
	it.value = t.newTracer()
	if t.store(ctx, it, 0) {
		t.note(it, old, "an overwritten value", true)
		t.keep(it)
	}
}

// remove deletes an item, or looks whether it has expired. It reports whether the item is gone.
func (t *tracedItems) remove(ctx context.Context, it *tracedItem) bool {
	if it.expires && !t.hasExpired(ctx, it) {
		return false
	}
	if !it.expires && !t.delete(ctx, it) {
		it.name = ""
		return false
	}
	t.values[it.key] = ""
	t.note(it, it.value, "the value of a key that is gone", true)
	if it.name != "" {
		t.note(it, it.name, "the name of a key that is gone", true)
	}
	return true
}

// hasExpired asks the cluster, because the clock of a partition stands still while it has no leader.
func (t *tracedItems) hasExpired(ctx context.Context, it *tracedItem) bool {
	var err error
	t.send(ctx, "get "+it.key, func(ctx context.Context) error {
		_, err = t.client.Get(ctx, it.key)
		return err
	})
	return errors.Is(err, client.ErrNotFound)
}

func (t *tracedItems) delete(ctx context.Context, it *tracedItem) bool {
	if t.rng.IntN(4) > 0 {
		return t.send(ctx, "delete "+it.key, func(ctx context.Context) error { return t.client.Delete(ctx, it.key) })
	}
	it.inRecords = true
	txn := client.NewTxn().Get(it.key).Delete(it.key).Add(tracerPrefix+"deletes", 1)
	return t.send(ctx, "transaction, delete "+it.key, func(ctx context.Context) error { return errorOf(t.client.Transact(ctx, txn)) })
}

// compare fails the run if a deleted key has returned, or a kept one is lost. It returns the error of its listing.
func (t *tracedItems) compare(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	got := map[string]string{}
	for item, err := range c.List(ctx, client.ListOptions{Prefix: tracerPrefix}) {
		if err != nil {
			return err
		}
		got[item.Key] = string(item.Value)
	}
	for key, want := range t.values {
		if got[key] != want {
			t.fail("%s has the value %q, want %q", key, got[key], want)
		}
	}
	return nil
}
