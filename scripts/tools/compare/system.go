package main

import "context"

// system is a store that can be measured.
type system interface {
	name() string
	// layout returns n nodes that form a new cluster with data below dir.
	layout(ctx context.Context, n int, dir string) ([]*node, error)
	// settle waits until the nodes at addrs, which are ready, share the work as they will under load.
	settle(ctx context.Context, addrs []string) error
	// open returns a store whose requests go to the nodes at addrs in turn.
	open(addrs []string) (store, error)
	// openOwn returns a store whose puts, gets and swaps are those of the system's own Go client.
	openOwn(addrs []string) (store, error)
	// fsyncMetric names the metric that counts the fsyncs of a node's raft log.
	fsyncMetric() string
}

// store sends requests to a cluster. It is safe for concurrent use.
type store interface {
	put(ctx context.Context, key string, value []byte) error
	// get is a linearizable read. The key must exist.
	get(ctx context.Context, key string) error
	// getAll reads keys as of one moment, in one transaction.
	getAll(ctx context.Context, keys []string) error
	// list is a linearizable read of the keys with a prefix, at most 100, with their values. It returns their number.
	list(ctx context.Context, prefix string) (int, error)
	// swap reads two keys and writes both in one transaction if they are unchanged. It retries until that succeeds.
	swap(ctx context.Context, one, other string, value []byte) error
	// group splits keys into batches that putAll writes cheaply.
	group(keys []string) [][]string
	// putAll writes keys in one transaction.
	putAll(ctx context.Context, keys []string, value func() []byte) error
	// watch calls seen with each new value below prefix until ctx ends, and ready once all later writes will be seen.
	watch(ctx context.Context, prefix string, ready func(), seen func(value []byte)) error
	close()
}
