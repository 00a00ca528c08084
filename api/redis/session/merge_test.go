package session_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/catalog"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/api/redis/session"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn"
)

// uniformStore has the same value at all keys. A read of the key "down" gets no answer.
type uniformStore struct {
	keyspace.Store

	value []byte
	read  int // keys
}

func (*uniformStore) CheckKey([]byte) error             { return nil }
func (*uniformStore) Partition([]byte) ring.PartitionID { return 0 }

func (s *uniformStore) Read(ctx context.Context, keys [][]byte) (items []txn.Item, err error) {
	for _, key := range keys {
		if string(key) == "down" {
			<-ctx.Done()
			return nil, api.ErrUnavailable
		}
		items = append(items, txn.Item{Version: 1, Value: s.value})
	}
	s.read += len(keys)
	return items, budget.Of(ctx).Take(int64(len(keys) * len(s.value)))
}

// tokenClient may read all keys but "secret". Like the client of a node, it forgets its token and checks no rights once Admit has failed.
type tokenClient struct {
	session.Client

	admits, endsAt int // calls of Admit; with 0 the token does not end
}

func (c *tokenClient) ended() bool                { return c.endsAt > 0 && c.admits >= c.endsAt }
func (*tokenClient) Finished(session.Report, int) {}

func (c *tokenClient) Admit(context.Context) error {
	if c.admits++; c.ended() {
		return api.ErrUnauthorized
	}
	return nil
}

func (c *tokenClient) MayRead(key []byte) error {
	if string(key) == "secret" && !c.ended() {
		return api.ErrForbidden
	}
	return nil
}

const poolMiB = 80

// pipeline executes commands that have all arrived, and returns how many have succeeded.
func pipeline(t *testing.T, store keyspace.Store, client session.Client, commands ...string) (succeeded int, took time.Duration) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var arrived []resp.Command
		for _, c := range commands {
			arrived = append(arrived, resp.Command{Args: bytes.Fields([]byte(c))})
		}
		pool := budget.NewPool(poolMiB << 20)
		s := session.NewCommands(keyspace.New(store), catalog.New(nil, pool), false).NewSession(client, func(v resp.Value, _ resp.Version) {
			if !v.IsError() {
				succeeded++
			}
		})
		ctx, began := budget.NewContext(t.Context(), pool), time.Now()
		for len(arrived) > 0 {
			arrived = arrived[s.Execute(ctx, arrived):]
			ctx.Claim.Release()
		}
		took = time.Since(began)
	})
	return succeeded, took
}

func gets(n int) (commands []string) {
	for i := range n {
		commands = append(commands, fmt.Sprint("GET k", i))
	}
	return commands
}

func TestTokenEndsWithinAPipeline(t *testing.T) {
	const read = "EVAL return(redis.call('GET','secret')) 0"
	if n, _ := pipeline(t, new(uniformStore), &tokenClient{endsAt: 3}, read, read, read); n > 0 {
		t.Errorf("%d scripts have read a key without the right", n)
	}
}

// TestPipelineWaitsOnceForASharedRead: the commands before one that cannot be answered do not each wait for it.
func TestPipelineWaitsOnceForASharedRead(t *testing.T) {
	n, took := pipeline(t, new(uniformStore), new(tokenClient), append(gets(7), "GET down")...)
	if n != 7 || took > keyspace.Timeout*4/3 {
		t.Errorf("%d commands have succeeded, in %v", n, took)
	}
}

func TestPipelineReadsLargeValuesAboutOnce(t *testing.T) {
	store := &uniformStore{value: make([]byte, 100<<10)}
	if n, _ := pipeline(t, store, new(tokenClient), gets(2000)...); n != 2000 || store.read > n+keyspace.MaxShared {
		t.Errorf("%d commands have succeeded, by %d reads", n, store.read)
	}
}

// TestSharedReadFillsThePool: the first command is not refused for the memory of the others.
func TestSharedReadFillsThePool(t *testing.T) {
	if n, _ := pipeline(t, &uniformStore{value: make([]byte, 1<<20)}, new(tokenClient), gets(poolMiB)...); n != poolMiB {
		t.Errorf("%d of %d commands have succeeded", n, poolMiB)
	}
}
