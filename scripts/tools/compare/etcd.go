package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

// etcdBatch is the highest number of operations that etcd takes in a transaction by default.
const etcdBatch = 128

// etcd starts the binary at its path.
type etcd string

func (etcd) name() string { return "etcd" }

// layout leaves all settings at their defaults, except for the space quota: it is the highest that etcd's documentation
// suggests, as the default of 2 GB is too small for millions of keys.
func (e etcd) layout(ctx context.Context, n int, dir string) ([]*node, error) {
	addrs, err := localcluster.FreeAddrs(ctx, 2*n)
	if err != nil {
		return nil, err
	}
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf("n%d=http://%s", i+1, addrs[n+i])
	}
	nodes := make([]*node, n)
	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		client, peer := "http://"+addrs[i], "http://"+addrs[n+i]
		data := filepath.Join(dir, "etcd-"+name)
		nodes[i] = &node{name: name, addr: addrs[i], dir: data, engine: "member/snap", log: data + ".log", command: []string{
			string(e), "--name", name, "--data-dir", data, "--log-level", "warn",
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(members, ","), "--quota-backend-bytes", "8589934592",
		}}
	}
	return nodes, nil
}

func (etcd) fsyncMetric() string { return "etcd_disk_wal_fsync_duration_seconds_count" }

func (etcd) settle(context.Context, []string) error { return nil }

// open returns one client, which balances its requests over all addrs. That is how etcd is fastest: with more clients there are more
// connections, each with less to send at once.
func (etcd) open(addrs []string) (store, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: addrs, Logger: zap.NewNop()}) // it also returns the errors that it logs
	return etcdStore{c}, err
}

func (e etcd) openOwn(addrs []string) (store, error) { return e.open(addrs) }

type etcdStore struct{ client *clientv3.Client }

func (s etcdStore) close() { _ = s.client.Close() }

func (s etcdStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, string(value))
	return err
}

func (s etcdStore) get(ctx context.Context, key string) error {
	_, err := s.revision(ctx, key)
	return err
}

func (s etcdStore) getAll(ctx context.Context, keys []string) error {
	gets := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		gets[i] = clientv3.OpGet(key)
	}
	_, err := s.client.Txn(ctx).Then(gets...).Commit()
	return err
}

func (s etcdStore) list(ctx context.Context, prefix string) (int, error) {
	resp, err := s.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return len(resp.Kvs), nil
}

// revision reads a key and returns the revision of its last change.
func (s etcdStore) revision(ctx context.Context, key string) (int64, error) {
	resp, err := s.client.Get(ctx, key)
	if err != nil {
		return 0, err
	}
	if len(resp.Kvs) != 1 {
		return 0, errAbsent
	}
	return resp.Kvs[0].ModRevision, nil
}

func (s etcdStore) swap(ctx context.Context, one, other string, value []byte) error {
	for {
		first, err := s.revision(ctx, one)
		if err != nil {
			return err
		}
		second, err := s.revision(ctx, other)
		if err != nil {
			return err
		}
		resp, err := s.client.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(one), "=", first), clientv3.Compare(clientv3.ModRevision(other), "=", second)).
			Then(clientv3.OpPut(one, string(value)), clientv3.OpPut(other, string(value))).Commit()
		if err != nil || resp.Succeeded {
			return err
		}
	}
}

func (etcdStore) group(keys []string) (batches [][]string) {
	for len(keys) > etcdBatch {
		batches, keys = append(batches, keys[:etcdBatch]), keys[etcdBatch:]
	}
	return append(batches, keys)
}

func (s etcdStore) putAll(ctx context.Context, keys []string, value func() []byte) error {
	puts := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		puts[i] = clientv3.OpPut(key, string(value()))
	}
	_, err := s.client.Txn(ctx).Then(puts...).Commit()
	return err
}

func (s etcdStore) watch(ctx context.Context, prefix string, ready func(), seen func([]byte)) error {
	for resp := range s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		if err := resp.Err(); err != nil {
			return err
		}
		if resp.Created {
			ready()
		}
		for _, event := range resp.Events {
			seen(event.Kv.Value)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return errors.New("watch ended")
}
