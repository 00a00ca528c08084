//go:build unix

package wholetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

func rankIs(rank int) api.IndexQuery {
	return api.IndexQuery{Equal: []json.RawMessage{fmt.Append(nil, rank)}}
}

// Each commit moves records to a rank that none has had, so no entry in the range of the query is locked. Fsyncs take far longer than
// messages, so the query reaches the leaders while the records are still prepared.
func TestQueryFollowsEachAcknowledgedCommit(t *testing.T) {
	const callers, rounds = 3, 8
	for name, prefix := range map[string]string{"all partitions": "r/", "one partition": "{r}/"} {
		t.Run(name, func(t *testing.T) {
			shape := indexShape(3, 3, 4)
			shape.fsync = 20 * time.Millisecond
			playIndexes(t, shape, func(s *indexScene) {
				x, ctx := byRank(prefix), s.within(bound)
				s.create(x)
				var all sync.WaitGroup
				for caller := range callers {
					all.Go(func() {
						for round := range rounds {
							rank, key := caller*rounds+round, fmt.Sprint(prefix, caller)
							a, b, c := s.ranked(key+"a", rank), s.ranked(key+"b", rank), s.ranked(key+"c", rank)
							s.commit(ctx, s.nodes[caller], a, b, c, s.ranked(fmt.Sprint("other/", rank), rank))
							if items, err := s.walk(ctx, x.Name, rankIs(rank), s.nodes[round%len(s.nodes)]); err != nil || len(items) != 3 {
								s.fail("a query after the commit of three records finds %v: %v", items, err)
							}
						}
					})
				}
				all.Wait()
			})
		})
	}
}

// A transaction deletes a range, so it holds no lock of a single record.
func TestQueryFollowsTheCommitOfARangeDelete(t *testing.T) {
	shape := indexShape(3, 3, 4)
	shape.fsync = 20 * time.Millisecond
	playIndexes(t, shape, func(s *indexScene) {
		x, ctx := byRank("{r}/in/"), s.within(bound)
		s.create(x)
		for round, deleted := range slices.Repeat([]string{"{r}", "{r}/in/", "{r}/in/0"}, 2) { // around, at and within the prefix
			s.fill(x.Prefix, 2)
			s.pass(time.Second)
			txn := client.NewTxn(client.Protocol(api.Protocol2PC)).Put(s.probeKeys()[round%4], nil).Put(s.probeKeys()[(round+1)%4], nil)
			s.must(errorOf(s.nodes[0].admin.Transact(ctx, txn.DeleteRange(client.Range{Prefix: deleted}))))
			if items, _, err := s.page(ctx, s.nodes[round%3], x.Name, api.IndexQuery{}); err != nil || len(items) > 0 {
				s.fail("a query after the delete of %s finds %v: %v", deleted, items, err)
			}
		}
	})
}

// The disk of the transaction's other participant hangs. Its record is outside the range of the query.
func TestQueryThatTimesOutNamesTheTransaction(t *testing.T) {
	playIndexes(t, indexShape(3, 1, 8), func(s *indexScene) {
		n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
		prefix, slow := s.prefixLedBy(n1), s.prefixLedBy(n3)
		x, beside := byRank(prefix+"a/"), byRank(prefix+"b/")
		beside.Name = "beside"
		s.create(x)
		s.create(beside)
		n3.disk.fsync.Store(int64(2 * time.Second))
		txn := client.NewTxn(client.Protocol(api.Protocol2PC)).Put(x.Prefix+"1", []byte(`{"rank":1}`)).Put(slow, nil)
		ctx, id := s.within(bound), make(chan string, 1)
		go func() {
			result, err := n1.admin.Transact(ctx, txn)
			s.must(err)
			id <- result.ID
		}()
		s.pass(100 * time.Millisecond)

		q := rankIs(2)
		q.Timeout = 500 * time.Millisecond
		_, _, atLeader := s.page(ctx, n1, x.Name, q)
		_, _, forwarded := s.page(ctx, n2, x.Name, q)
		if _, _, err := s.page(ctx, n2, beside.Name, q); err != nil {
			s.fail("a query of another prefix: %v", err)
		}
		s.mendDisks()
		want := <-id
		for _, err := range []error{atLeader, forwarded} {
			if !errors.Is(err, api.ErrOverloaded) || !strings.Contains(err.Error(), want) {
				s.fail("a query that waits for the transaction %s gets: %v", want, err)
			}
		}
	})
}

// Two callers queue for each of the hot keys of one partition, so some key is locked at all times. A query may wait for the transactions
// that hold a key, and for the one that is queued for it, but for no later one. That usually takes 6 fsyncs, and in one of 400 queries 13.
// The node also ends its wait up to two ticks before the timeout, which are 10 fsyncs.
func TestHotKeysStarveNoQuery(t *testing.T) {
	const hotKeys = 6
	shape := indexShape(3, 3, 4)
	shape.fsync = 20 * time.Millisecond
	playIndexes(t, shape, func(s *indexScene) {
		x := byRank("{hot}/")
		s.create(x)
		var commits atomic.Int64
		stop := repeatRequests(s.world, 2*hotKeys, func(ctx context.Context, i int) {
			time.Sleep(time.Duration(i) * time.Millisecond) // so that they do not commit in step
			s.commit(ctx, s.nodes[i%3], s.ranked(fmt.Sprint(x.Prefix, i%hotKeys), i), s.ranked(fmt.Sprint("other/", commits.Add(1)), 0))
		})
		defer stop()
		s.pass(300 * time.Millisecond)
		before := commits.Load()
		for i := range 12 {
			if _, err := s.walk(s.within(patience), x.Name, api.IndexQuery{Timeout: 30 * shape.fsync}, s.nodes[i%3]); err != nil {
				s.fail("a query beside hot keys: %v", err)
			}
		}
		if meanwhile := commits.Load() - before; meanwhile < 2*hotKeys {
			s.fail("only %d transactions have begun beside the queries", meanwhile)
		}
	})
}

// walkBothWays reads an index in pages of one item, forwards and in reverse. It returns the fewest items that a walk has had.
func (s *indexScene) walkBothWays(index string, q api.IndexQuery, at ...*node) (fewest int) {
	var counts []int
	for _, q.Reverse = range []bool{false, true} {
		q.Limit = 1
		items, err := s.walk(s.within(bound), index, q, at...)
		if err != nil {
			s.fail("pages of one item: %v", err)
		}
		counts = append(counts, len(items))
	}
	return min(counts[0], counts[1])
}

// Ties lie in different partitions. Between two ranks lie more expiring entries than a node reads for one page.
func TestPagesOfOneItemWithTiesAndExpiredKeys(t *testing.T) {
	const records, expiring = 9, 60
	playIndexes(t, indexShape(3, 3, 4), func(s *indexScene) {
		x := byRank("r/")
		s.fill(x.Prefix, records)
		s.create(x)
		for _, q := range []api.IndexQuery{{}, {KeysOnly: true}, rankIs(1), {Start: json.RawMessage("1"), End: json.RawMessage("2")}} {
			var changes []querycheck.Change
			for i := range expiring {
				changes = append(changes, s.ranked(fmt.Sprint(x.Prefix, "003/", i), 1))
				changes[i].TTL = 50 * time.Millisecond
			}
			s.commit(s.within(patience), s.nodes[0], changes...)
			s.pass(50 * time.Millisecond)
			s.walkBothWays(x.Name, q, s.nodes...)
		}
		s.pass(time.Second)
		if n := s.walkBothWays(x.Name, api.IndexQuery{}, s.nodes...); n != records {
			s.fail("the pages have %d items, want %d", n, records)
		}
	})
}

// n3 hears late of the writes of n1. So it still has the entries of records that n1 has moved out of the range, and they are more than it
// reads for one page. Its own records lie just before and behind them.
func TestPagesOfOneItemBesideALaggingFollower(t *testing.T) {
	const moving = 40
	playIndexes(t, indexShape(3, 3, 8), func(s *indexScene) {
		x, n1, n2, n3 := byRank("r/"), s.nodes[0], s.nodes[1], s.nodes[2]
		at1, at2, at3 := x.Prefix+s.prefixLedBy(n1), x.Prefix+s.prefixLedBy(n2), x.Prefix+s.prefixLedBy(n3)
		s.commit(s.within(patience), n2, s.ranked(at2+"a", 1), s.ranked(at3+"b", 2), s.ranked(at3+"c", 4), s.ranked(at2+"d", 5))
		s.create(x)
		moveTo := func(rank int) {
			var changes []querycheck.Change
			for i := range moving {
				changes = append(changes, s.ranked(fmt.Sprint(at1, i), rank))
			}
			s.commit(s.within(patience), n1, changes...)
		}
		moveTo(3)
		s.pass(time.Second)
		s.setLinks([]*node{n1}, []*node{n3}, memnet.Link{Delay: 500 * time.Millisecond})
		moveTo(100)
		if n := s.walkBothWays(x.Name, api.IndexQuery{End: json.RawMessage("100")}, n2); n != 4 {
			s.fail("the pages have %d items, want 4", n)
		}
	})
}

// The values are too large for a node's part of a page, so the node that answers fetches them a round trip later. Meanwhile one record
// leaves the range and returns, and the other changes only a member that is not indexed.
func TestPagesOfOneItemWithLargeValuesThatChange(t *testing.T) {
	playIndexes(t, indexShape(2, 1, 2), func(s *indexScene) {
		x, holder, asked := byRank("r/"), s.nodes[0], s.nodes[1]
		prefix := x.Prefix + s.prefixLedBy(holder)
		keys := []string{prefix + "moves", prefix + "stays"}
		for _, key := range keys {
			c, ctx := s.ranked(key, 1), s.within(patience)
			value := fmt.Appendf(nil, `{"padding":%q,%s`, strings.Repeat("x", 260<<10), c.Value[1:])
			s.record(ctx, func() error { return errorOf(holder.admin.Put(ctx, key, value)) }, c)
		}
		s.create(x)
		s.setLinks(s.nodes, s.nodes, memnet.Link{Delay: 20 * time.Millisecond})
		rank := 1
		stop := repeatRequests(s.world, 1, func(ctx context.Context, _ int) {
			time.Sleep(60 * time.Millisecond)
			rank = 3 - rank
			moves, stays := s.ranked(keys[0], rank), s.ranked(keys[1], 1)
			txn := client.NewTxn().Patch(moves.Key, json.RawMessage(moves.Value)).Patch(stays.Key, json.RawMessage(stays.Value))
			s.record(ctx, func() error { return errorOf(holder.admin.Transact(ctx, txn)) }, moves, stays)
		})
		defer stop()
		for range 5 {
			if s.walkBothWays(x.Name, rankIs(1), asked) == 0 {
				s.fail("the pages lack the record that stays")
			}
		}
	})
}
