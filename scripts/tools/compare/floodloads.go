package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// floodRows are the names of the floods for -rows, and workRows those of the further loads of the table work.
const (
	floodRows = "small,values,listing,field,wide,sdk-values,sdk-wide,redis-values,redis-pipeline"
	workRows  = "read,pay,page,put-mib,get-mib,include,lock,sdk-put,sdk-get,redis-get,script"
)

const (
	floodPrefix = "flood/"
	floodKeys   = 100_000 // that small writes draw from
	largeKeys   = 256     // that large writes draw from
	pageKeys    = 1000
	documents   = 8
	wideKeys    = 200
	mebibyte    = 1 << 20
)

// tenant is a token with its connections.
type tenant struct {
	*httpStore
	sdk       *client.Client
	redis     []*redis.Client // one for each node
	pipelines []*pipelinePort // one for each node
	wide      *atomic.Uint32  // counts the wide writes of all tenants
}

// newTenant connects with a token, for up to so many clients.
func newTenant(s *secured, addrs []string, token string, clients int) (*tenant, error) {
	sdk, err := client.New(s.clientConfig(addrs, token))
	if err != nil {
		return nil, err
	}
	t := &tenant{httpStore: &httpStore{addrs: addrs, transport: s.transport(token)}, sdk: sdk, wide: &s.wide}
	for _, addr := range s.redisAddrs {
		t.redis = append(t.redis, redis.NewClient(&redis.Options{Addr: addr, Password: token, TLSConfig: s.tls, PoolSize: clients, MaxRetries: -1}))
		t.pipelines = append(t.pipelines, newPipelinePort(addr, token, s.tls, clients))
	}
	return t, nil
}

func (t *tenant) close() {
	t.httpStore.close()
	_ = t.sdk.Close()
	for _, r := range t.redis {
		_ = r.Close()
	}
	for _, p := range t.pipelines {
		p.close()
	}
}

func (t *tenant) anyRedis(w *worker) *redis.Client { return t.redis[w.rand.IntN(len(t.redis))] }

func (t *tenant) call(ctx context.Context, method, path string, body []byte) error {
	_, err := t.exchange(ctx, method, path, body)
	return err
}

// flood is one kind of request.
type flood struct {
	row, what  string
	valueBytes int
	prepare    func(ctx context.Context, t *tenant) error // may be nil
	send       func(ctx context.Context, t *tenant, w *worker) error
}

func (f *flood) step(ctx context.Context, w *worker) error {
	t, _ := w.store.(*tenant)
	return f.send(ctx, t, w)
}

func floodKey(w *worker, keys int) string {
	return floodPrefix + "k/" + strconv.Itoa(w.rand.IntN(keys))
}
func pageKey(i int) string     { return floodPrefix + "listed/" + strconv.Itoa(i) }
func documentKey(i int) string { return fmt.Sprintf("%sdocument/{%d}", floodPrefix, i) }

func floods() []*flood {
	return []*flood{
		{row: "small", what: "puts of 100 bytes", valueBytes: 100, send: putOver(floodKeys)},
		{row: "values", what: "puts of 32 KiB", valueBytes: 32 << 10, send: putOver(largeKeys)},
		{row: "listing", what: "listings of 1,000 keys", prepare: putListed, send: listPage(pageKeys)},
		{row: "field", what: "add on a field of 512 KiB", prepare: putDocuments(512 << 10), send: addToField},
		{row: "wide", what: "transactions of 200 puts", valueBytes: 10, send: httpWide},
		{row: "sdk-values", what: "SDK: puts of 32 KiB", valueBytes: 32 << 10, send: sdkPutOver(largeKeys)},
		{row: "sdk-wide", what: "SDK: transactions of 200 puts", valueBytes: 10, send: sdkWide},
		{row: "redis-values", what: "Redis: SET of 32 KiB", valueBytes: 32 << 10, send: func(ctx context.Context, t *tenant, w *worker) error {
			return t.anyRedis(w).Set(ctx, floodKey(w, largeKeys), w.value(), 0).Err()
		}},
		{row: "redis-pipeline", what: "Redis: pipelines of 200 SET", valueBytes: 10, send: redisPipeline},
	}
}

// otherRequests are the kinds whose work is measured, beside the floods.
func otherRequests() []*flood {
	const sum = "local n = 0 for i = 1, 20000 do n = n + i end return redis.call('SET', KEYS[1], n)"
	return []*flood{
		{row: "read", what: "get of 100 bytes", prepare: putListed, send: func(ctx context.Context, t *tenant, w *worker) error {
			return t.get(ctx, pageKey(w.rand.IntN(pageKeys)))
		}},
		{row: "pay", what: "transfer", send: pay(floodPrefix)},
		{row: "page", what: "listing of 10 keys", prepare: putListed, send: listPage(10)},
		{row: "put-mib", what: "put of 1 MiB", valueBytes: mebibyte, send: putOver(largeKeys)},
		{row: "get-mib", what: "get of 1 MiB", prepare: putDocuments(mebibyte - 100), send: func(ctx context.Context, t *tenant, w *worker) error {
			return t.get(ctx, documentKey(w.rand.IntN(documents)))
		}},
		{row: "include", what: "append that includes 64 KiB", prepare: putDocuments(64 << 10), send: appendDocument},
		{row: "lock", what: "lock and release", send: lockAndRelease},
		{row: "sdk-put", what: "SDK: put of 100 bytes", valueBytes: 100, send: sdkPutOver(floodKeys)},
		{row: "sdk-get", what: "SDK: get of 100 bytes", prepare: putListed, send: func(ctx context.Context, t *tenant, w *worker) error {
			_, err := t.sdk.Get(ctx, pageKey(w.rand.IntN(pageKeys)))
			return err
		}},
		{row: "redis-get", what: "Redis: GET of 100 bytes", prepare: putListed, send: func(ctx context.Context, t *tenant, w *worker) error {
			return t.anyRedis(w).Get(ctx, pageKey(w.rand.IntN(pageKeys))).Err()
		}},
		{row: "script", what: "Redis: script with 20,000 additions", send: func(ctx context.Context, t *tenant, w *worker) error {
			return t.anyRedis(w).Eval(ctx, sum, []string{floodKey(w, floodKeys)}).Err()
		}},
	}
}

type sender = func(ctx context.Context, t *tenant, w *worker) error

func putOver(keys int) sender {
	return func(ctx context.Context, t *tenant, w *worker) error { return t.put(ctx, floodKey(w, keys), w.value()) }
}

func sdkPutOver(keys int) sender {
	return func(ctx context.Context, t *tenant, w *worker) error {
		_, err := t.sdk.Put(ctx, floodKey(w, keys), w.value())
		return err
	}
}

// pay moves 1 between two of 10,000 accounts below a prefix.
func pay(prefix string) sender {
	return func(ctx context.Context, t *tenant, w *worker) error {
		account := func(side string) []byte { return fmt.Append(nil, prefix, side, w.rand.IntN(5000)) }
		return t.transact(ctx, &api.Txn{Then: []api.TxnOp{
			{Kind: api.OpAdd, Key: account("from/"), By: -1}, {Kind: api.OpAdd, Key: account("to/"), By: 1},
		}})
	}
}

func putListed(ctx context.Context, t *tenant) error {
	keys, value := make([]string, pageKeys), newText(0)[:100]
	for i := range keys {
		keys[i] = pageKey(i)
	}
	return t.putAll(ctx, keys, func() []byte { return value })
}

func listPage(limit int) sender {
	return func(ctx context.Context, t *tenant, _ *worker) error {
		return t.call(ctx, http.MethodGet, fmt.Sprintf("%s?prefix=%slisted/&limit=%d", api.PathKV, floodPrefix, limit), nil)
	}
}

// putDocuments writes documents with short members, of at most so many bytes.
func putDocuments(size int) func(context.Context, *tenant) error {
	return func(ctx context.Context, t *tenant) (err error) {
		var doc strings.Builder
		doc.WriteString("{")
		for i, text := 0, newText(0); doc.Len() < size-100; i++ {
			fmt.Fprintf(&doc, `"m%d":"%s",`, i, text[40*i:][:40])
		}
		doc.WriteString(`"n":0}`)
		for i := range documents {
			err = errors.Join(err, t.put(ctx, documentKey(i), []byte(doc.String())))
		}
		return err
	}
}

func addToField(ctx context.Context, t *tenant, w *worker) error {
	return t.transact(ctx, &api.Txn{Then: []api.TxnOp{{Kind: api.OpAdd, Key: []byte(documentKey(w.rand.IntN(documents))), Field: "/n", By: 1}}})
}

func appendDocument(ctx context.Context, t *tenant, w *worker) error {
	key := documentKey(w.rand.IntN(documents))
	include := []api.TxnInclude{{Name: "document", Key: []byte(key)}}
	return t.transact(ctx, &api.Txn{Then: []api.TxnOp{{Kind: api.OpAppend, Key: []byte(key + "-log"), Value: []byte("{}"), Include: include}}})
}

// wideSets is how many sets of keys the wide writes use in turn. So those that run at once rarely share a key, and the number of clients
// does not change the amount of data.
const wideSets = 512

func (t *tenant) widePrefix() string {
	return floodPrefix + "wide/" + strconv.Itoa(int(t.wide.Add(1)%wideSets)) + "/"
}

func (t *tenant) nextWideKeys() []string {
	keys, prefix := make([]string, wideKeys), t.widePrefix()
	for i := range keys {
		keys[i] = prefix + strconv.Itoa(i)
	}
	return keys
}

// httpWide writes its JSON by hand, because the clients share the cores with the nodes, and pay for refused requests too.
func httpWide(ctx context.Context, t *tenant, w *worker) error {
	body, prefix := append(make([]byte, 0, 64*wideKeys), `{"then":[`...), t.widePrefix()
	for i := range wideKeys {
		body = append(append(body, `{"op":"put","key":"`...), prefix...)
		body = append(strconv.AppendInt(body, int64(i), 10), `","value":"`...)
		body = append(append(body, w.value()...), `"},`...)
	}
	return t.call(ctx, http.MethodPost, api.PathTxn, append(body[:len(body)-1], "]}"...))
}

func sdkWide(ctx context.Context, t *tenant, w *worker) error {
	txn := client.NewTxn()
	for _, key := range t.nextWideKeys() {
		txn.Put(key, w.value())
	}
	_, err := t.sdk.Transact(ctx, txn)
	return err
}

func redisPipeline(ctx context.Context, t *tenant, w *worker) error {
	commands := make([]byte, 0, 64*wideKeys)
	prefix := t.widePrefix()
	key := []byte(prefix)
	for i := range wideKeys {
		key = strconv.AppendInt(key[:len(prefix)], int64(i), 10)
		commands = appendCommand(commands, []byte("SET"), key, w.value())
	}
	return t.pipelines[w.rand.IntN(len(t.pipelines))].send(ctx, commands, wideKeys)
}

func lockAndRelease(ctx context.Context, t *tenant, w *worker) error {
	lock, err := t.sdk.TryLock(ctx, floodPrefix+"lock/"+strconv.Itoa(w.index))
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}
