package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/ring"
)

var errAbsent = errors.New("key is absent")

// partitions is the default number of partitions of a cluster.
const partitions = 64

// ringkv starts the binary at its path.
type ringkv string

func (ringkv) name() string { return "ringkv" }

// layout leaves all settings at their defaults.
func (r ringkv) layout(ctx context.Context, n int, dir string) ([]*node, error) {
	addrs, err := localcluster.FreeAddrs(ctx, 3*n)
	if err != nil {
		return nil, err
	}
	nodes := make([]*node, n)
	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		data := filepath.Join(dir, "ringkv-"+name)
		nodes[i] = &node{name: name, addr: addrs[i], dir: data, engine: "data", log: data + ".log", command: []string{
			string(r), "serve", "--name", name, "--data-dir", data, "--log-level", "warn",
			"--http", addrs[i], "--peer", addrs[n+i], "--gossip", addrs[2*n+i],
			"--join", strings.Join(addrs[2*n:], ","), "--expect", strconv.Itoa(n),
		}}
	}
	return nodes, nil
}

// otherBuild is the ringkv of another commit. It gets its requests from the SDK of this one.
type otherBuild struct{ ringkv }

func (otherBuild) name() string { return "ringkv of --commit" }

// ringkvWith is ringkv with another number of partitions.
type ringkvWith struct {
	ringkv
	partitions int
}

func (r ringkvWith) layout(ctx context.Context, n int, dir string) ([]*node, error) {
	nodes, err := r.ringkv.layout(ctx, n, dir)
	for _, n := range nodes {
		n.command = append(n.command, "--partitions", strconv.Itoa(r.partitions))
	}
	return nodes, err
}

// fewPartitions is a build of ringkv with fewer partitions than the default. It has rows of its own.
type fewPartitions struct {
	ringkvWith
	build string
}

func withFewPartitions(binary ringkv, build string, n int) fewPartitions {
	return fewPartitions{ringkvWith{binary, n}, build}
}

func (f fewPartitions) name() string {
	if f.partitions == 1 {
		return f.build + ", 1 partition"
	}
	return fmt.Sprintf("%s, %d partitions", f.build, f.partitions)
}

// withShapes returns cfg with a system for each number of -partitions. The build of --commit runs only with the first.
func (cfg *config) withShapes() *config {
	all := *cfg
	all.systems = nil
	for _, s := range cfg.systems {
		binary, current := s.(ringkv)
		counts := cfg.partitions
		if other, ok := s.(otherBuild); ok {
			binary, counts = other.ringkv, counts[:1]
		} else if !current {
			counts = []int{partitions}
		}
		for _, n := range counts {
			if n < partitions {
				all.systems = append(all.systems, withFewPartitions(binary, s.name(), n))
			} else {
				all.systems = append(all.systems, s)
			}
		}
	}
	return &all
}

func (ringkv) fsyncMetric() string { return "ringkv_raftlog_fsync_seconds_count" }

func (ringkv) settle(ctx context.Context, addrs []string) error {
	return localcluster.AwaitPlacement(ctx, client.Config{Nodes: addrs})
}

// open returns a store that uses Go's HTTP client and knows nothing about partitions and their leaders.
func (ringkv) open(addrs []string) (store, error) { return openHTTP(addrs, partitions) }

func openHTTP(addrs []string, partitions int) (store, error) {
	hash, err := ring.New(partitions)
	return &httpStore{addrs: addrs, transport: &http.Transport{MaxIdleConnsPerHost: 1 << 16, DisableCompression: true}, ring: hash}, err
}

func (r ringkv) openOwn(addrs []string) (store, error) {
	plain, err := r.open(addrs)
	if err != nil {
		return nil, err
	}
	c, err := client.New(client.Config{Nodes: addrs})
	return sdkStore{plain, c}, err
}

// sdkStore sends puts, gets and swaps through the Go SDK.
type sdkStore struct {
	store
	client *client.Client
}

func (s sdkStore) close() {
	s.store.close()
	_ = s.client.Close()
}

func (s sdkStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s sdkStore) get(ctx context.Context, key string) error {
	_, err := s.client.Get(ctx, key)
	return err
}

// swap reads one key after the other, as that of etcd does.
func (s sdkStore) swap(ctx context.Context, one, other string, value []byte) error {
	return s.client.Txn(ctx, func(tx *client.Tx) error {
		for _, key := range [...]string{one, other} {
			if _, err := tx.Get(ctx, key); err != nil {
				return err
			}
			tx.Put(key, value)
		}
		return nil
	})
}

func (s sdkStore) transfer(ctx context.Context, from, to string) error {
	_, err := s.client.Transact(ctx, client.NewTxn().Add(from, -1).Add(to, 1))
	return err
}

type httpStore struct {
	addrs     []string
	next      atomic.Uint32 // counts requests; selects the node
	transport transport
	ring      *ring.Ring
}

type transport interface {
	http.RoundTripper
	CloseIdleConnections()
}

func (s *httpStore) close() { s.transport.CloseIdleConnections() }

// send sends a request to the next node. It fails unless the status is 200 or 201.
func (s *httpStore) send(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	addr := s.addrs[int(s.next.Add(1))%len(s.addrs)]
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := s.transport.RoundTrip(req)
	if err != nil || resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusCreated {
		return resp, err
	}
	text, _ := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	return nil, &statusError{resp.StatusCode, string(text)}
}

// exchange sends a request, reads the whole response, and returns the version in its ETag.
func (s *httpStore) exchange(ctx context.Context, method, path string, body []byte) (api.Version, error) {
	resp, err := s.send(ctx, method, path, body)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	version, _ := strconv.ParseUint(strings.Trim(resp.Header.Get("ETag"), `"`), 10, 64)
	return api.Version(version), err
}

func (s *httpStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.exchange(ctx, http.MethodPut, "/v1/kv/"+key, value)
	return err
}

func (s *httpStore) get(ctx context.Context, key string) error {
	_, err := s.exchange(ctx, http.MethodGet, "/v1/kv/"+key, nil)
	return err
}

func (s *httpStore) getAll(ctx context.Context, keys []string) error {
	gets := make([]api.TxnOp, len(keys))
	for i, key := range keys {
		gets[i] = api.TxnOp{Kind: api.OpGet, Key: []byte(key)}
	}
	return s.transact(ctx, &api.Txn{Then: gets})
}

func (s *httpStore) transfer(ctx context.Context, from, to string) error {
	return s.transact(ctx, &api.Txn{Then: []api.TxnOp{{Kind: api.OpAdd, Key: []byte(from), By: -1}, {Kind: api.OpAdd, Key: []byte(to), By: 1}}})
}

func (s *httpStore) transact(ctx context.Context, txn *api.Txn) error {
	_, err := s.exchange(ctx, http.MethodPost, "/v1/txn", txn.AppendJSON(nil))
	return err
}

func (s *httpStore) list(ctx context.Context, prefix string) (int, error) {
	resp, err := s.send(ctx, http.MethodGet, "/v1/kv?prefix="+url.QueryEscape(prefix), nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	page, err := io.ReadAll(resp.Body)
	return bytes.Count(page, []byte(`{"key":`)), err
}

func (s *httpStore) swap(ctx context.Context, one, other string, value []byte) error {
	for {
		first, err := s.exchange(ctx, http.MethodGet, "/v1/kv/"+one, nil)
		if err != nil {
			return err
		}
		second, err := s.exchange(ctx, http.MethodGet, "/v1/kv/"+other, nil)
		if err != nil {
			return err
		}
		txn := api.Txn{
			If: []api.TxnCondition{
				{Test: api.TestVersion, Key: []byte(one), Version: first}, {Test: api.TestVersion, Key: []byte(other), Version: second},
			},
			Then: []api.TxnOp{{Kind: api.OpPut, Key: []byte(one), Value: value}, {Kind: api.OpPut, Key: []byte(other), Value: value}},
		}
		err = s.transact(ctx, &txn)
		if refused := (*statusError)(nil); !errors.As(err, &refused) || refused.status != http.StatusPreconditionFailed {
			return err
		}
	}
}

// group lets each batch have keys of one partition only.
func (s *httpStore) group(keys []string) [][]string {
	batches := make([][]string, s.ring.Partitions())
	for _, key := range keys {
		p := s.ring.Partition([]byte(key))
		batches[p] = append(batches[p], key)
	}
	return batches
}

func (s *httpStore) putAll(ctx context.Context, keys []string, value func() []byte) error {
	var txn api.Txn
	for _, key := range keys {
		txn.Then = append(txn.Then, api.TxnOp{Kind: api.OpPut, Key: []byte(key), Value: value()})
	}
	return s.transact(ctx, &txn)
}

// watch reads the server-sent events of a watch.
func (s *httpStore) watch(ctx context.Context, prefix string, ready func(), seen func([]byte)) error {
	resp, err := s.send(ctx, http.MethodGet, "/v1/watch?prefix="+prefix, nil)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	err = readEvents(resp.Body, func(kind string, data []byte) error {
		switch kind {
		case "ready":
			ready()
		case "put":
			var change struct{ Value string }
			if err := json.Unmarshal(data, &change); err != nil {
				return err
			}
			seen([]byte(change.Value))
		default:
			return fmt.Errorf("watch: event %s %s", kind, data)
		}
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// statusError is an HTTP response that reports an error.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.body) }
