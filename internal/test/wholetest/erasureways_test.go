//go:build unix

package wholetest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// erasureWay is a way to send marks to a cluster. write gets the name for its marks, and returns the keys that it has left.
type erasureWay struct {
	name  string
	times int
	write func(x *erasure, way string) (keys []string)
}

func erasureWays() []erasureWay {
	return []erasureWay{
		{"put", 60, (*erasure).writePut},
		{"patch", 8, (*erasure).writePatch},
		{"committed", 12, (*erasure).writeCommitted},
		{"aborted", 8, (*erasure).writeAborted},
		{"absent", 4, (*erasure).nameAbsentKeys},
		{"append", 6, (*erasure).writeJournal},
		{"ttl", 8, (*erasure).writeWithTTLs},
		{"indexed", 20, (*erasure).writeIndexed},
		{"large", 2, (*erasure).writeLarge},
		{"hash", 6, (*erasure).writeHash},
		{"imported", 2, (*erasure).restoreLiveKeys},
	}
}

// writeEveryWay mixes all ways, and then removes some of what each has written.
func (x *erasure) writeEveryWay() {
	doomed := slices.Sorted(maps.Keys(x.liveItems())) // the restored keys
	doomed = slices.DeleteFunc(doomed, func(key string) bool { return !strings.Contains(key, "~restored~") || x.draws.IntN(2) == 0 })
	var steps []func()
	for _, way := range erasureWays() {
		for i := range way.times {
			steps = append(steps, func() {
				if keys := way.write(x, way.name); i%2 == 0 {
					doomed = append(doomed, keys...)
				}
			})
		}
	}
	x.draws.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		step()
		x.pass(between(x.draws, 0, 100*time.Millisecond))
	}
	x.draws.Shuffle(len(doomed), func(i, j int) { doomed[i], doomed[j] = doomed[j], doomed[i] })
	for _, key := range doomed {
		x.remove(key)
	}
	x.pass(5 * time.Second) // the short TTLs expire, and the records of the transactions are removed
}

// remove ends the value of a key in one of the ways that clients have.
func (x *erasure) remove(key string) {
	switch way := x.draws.IntN(5); {
	case strings.HasSuffix(key, "}") && strings.Contains(key, "~append~"): // a counter, as the last step of DeleteJournal removes it
		x.transact(client.NewTxn(client.Managed()).Delete(key))
	case way == 0:
		x.put(key, x.value("put"))
		return
	case way == 1:
		x.transact(client.NewTxn().Delete(key).Add("removals", 1))
	case way == 2 && strings.Contains(key, "}/mark"): // a range needs a tag, and must not include other keys
		x.transact(client.NewTxn().DeleteRange(client.Range{Prefix: key}))
	case way == 3:
		x.transact(client.NewTxn().Touch(key, time.Second)) // Client.Touch would attach an idempotency key
	default:
		x.must(x.c.Delete(x.within(patience), key))
	}
	x.noteWrite(key, nil)
}

func (x *erasure) put(key string, value []byte, opts ...client.PutOption) {
	x.must(errorOf(x.c.Put(x.within(patience), key, value, opts...)))
	x.noteWrite(key, value)
}

func (x *erasure) transact(t *client.Txn) { x.must(errorOf(x.c.Transact(x.within(patience), t))) }

// putAll gives each key a new value.
func (x *erasure) putAll(keys []string, way string) {
	var puts []client.KeyValue
	for _, key := range keys {
		puts = append(puts, client.KeyValue{Key: key, Value: x.value(way)})
	}
	results, err := x.c.PutMany(x.within(time.Minute), puts)
	x.must(err)
	for i, r := range results {
		x.must(r.Err)
		x.noteWrite(puts[i].Key, puts[i].Value)
	}
}

// deleteAll deletes keys without a transaction, so that no record names them.
func (x *erasure) deleteAll(keys []string) {
	failures, ctx := make(chan error), x.within(time.Minute)
	for _, key := range keys {
		go func() { failures <- x.c.Delete(ctx, key) }()
	}
	for _, key := range keys {
		x.must(<-failures)
		x.noteWrite(key, nil)
	}
}

// keys returns new keys below erasurePrefix and a folder.
func (x *erasure) keys(folder, way string, count int) (keys []string) {
	for range count {
		keys = append(keys, erasurePrefix+folder+x.mark(way))
	}
	return keys
}

// readBack notes a value that the cluster has computed. It must have exactly the marks of these texts.
func (x *erasure) readBack(key string, texts ...string) {
	item, err := x.c.Get(x.within(patience), key)
	x.must(err)
	got, want := map[string]bool{}, map[string]bool{}
	addErasureMarks(got, string(item.Value))
	addErasureMarks(want, texts...)
	if !maps.Equal(got, want) {
		x.fail("%s is %q, want the marks of %q", key, item.Value, texts)
	}
	x.noteWrite(key, item.Value)
}

// writePut overwrites a value.
func (x *erasure) writePut(way string) []string {
	key := x.key(way)
	x.put(key, x.value(way))
	x.put(key, x.value(way))
	return []string{key}
}

// writePatch replaces one member of an object, removes one, and adds one.
func (x *erasure) writePatch(way string) []string {
	key, kept, removed, replacement, added := x.key(way), x.mark(way), x.mark(way), x.mark(way), x.mark(way)
	x.put(key, fmt.Appendf(nil, `{"kept":%q,"replaced":%q,%q:1}`, kept, x.mark(way), removed), client.ContentType(api.TypeJSON))
	x.must(errorOf(x.c.Patch(x.within(patience), key, map[string]any{"replaced": replacement, removed: nil, "added": added})))
	x.readBack(key, kept, replacement, added)
	return []string{key}
}

func (x *erasure) newTxn() *client.Txn {
	return client.NewTxn(client.Protocol(pick(x.draws, api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC)))
}

// writeCommitted commits a transaction that reads, compares and writes. Its other branch is never stored.
func (x *erasure) writeCommitted(way string) []string {
	read, old, elseKey, elseValue := x.key(way), x.value(way), x.key(way), x.value(way)
	x.put(read, old)
	txn, written := x.newTxn().IfValue(read, old).Get(read).ElsePut(elseKey, elseValue), map[string][]byte{}
	for range pick(x.draws, 1, 3, 30) { // the longest requests are stored apart from their records
		key, value := x.key(way), x.value(way)
		txn.Put(key, value)
		written[key] = value
	}
	x.transact(txn)
	x.noteSent(elseKey, string(elseValue))
	for key, value := range written {
		x.noteWrite(key, value)
	}
	return append(slices.Sorted(maps.Keys(written)), read)
}

// writeAborted has a transaction fail at a condition or at an operation.
func (x *erasure) writeAborted(way string) []string {
	txn, last := x.newTxn(), x.key(way)
	sent := []string{last}
	for range pick(x.draws, 1, 3, 30) {
		key, value := x.key(way), x.value(way)
		txn.Put(key, value)
		sent = append(sent, key, string(value))
	}
	if x.draws.IntN(2) == 0 {
		txn.IfExists(last)
	} else {
		txn.Add(last, -1, client.AtLeast(0))
	}
	var failed *client.TxnFailedError
	if _, err := x.c.Transact(x.within(patience), txn); !errors.As(err, &failed) {
		x.fail("a transaction that must fail: %v", err)
	}
	x.noteSent(sent...)
	return nil
}

// nameAbsentKeys sends requests about keys that never exist.
func (x *erasure) nameAbsentKeys(way string) []string {
	keys, value := x.keys("", way, 4), x.value(way)
	x.must(x.c.Delete(x.within(patience), keys[0]))
	x.transact(x.newTxn().IfAbsent(keys[1]).Get(keys[2]).Add("conditions", 1))
	if _, err := x.c.Put(x.within(patience), keys[3], value, client.IfExists()); err == nil {
		x.fail("a put with a false condition succeeds")
	}
	x.noteSent(append(keys, string(value))...)
	return nil
}

// writeJournal appends entries that include another value. That one is deleted, and stays live in the entries.
func (x *erasure) writeJournal(way string) []string {
	journal := erasurePrefix + "{" + x.mark(way) + "}"
	included, value, keys := journal+"-included", x.value(way), []string{journal}
	x.put(included, value)
	for number := range int64(3) {
		entry := x.value(way)
		x.transact(client.NewTxn().Append(journal, entry, client.Include("included", included)))
		keys = append(keys, client.EntryKey(journal, number+1))
		x.readBack(client.EntryKey(journal, number+1), string(entry), string(value))
	}
	x.readBack(journal)
	x.deleteAll([]string{included})
	return keys
}

// writeWithTTLs writes one key that expires soon, and one that outlasts the run.
func (x *erasure) writeWithTTLs(way string) []string {
	short, long := x.key(way), x.key(way)
	x.put(short, x.value(way), client.TTL(between(x.draws, time.Second, 3*time.Second).Truncate(time.Millisecond)))
	x.noteWrite(short, nil)
	x.put(long, x.value(way), client.TTL(100*time.Hour))
	return []string{long}
}

func erasureIndex(name, prefix string) api.Index {
	return api.Index{Name: name, Prefix: prefix, Fields: []api.IndexField{{Field: "/name"}}}
}

// writeIndexed changes the indexed field of a record.
func (x *erasure) writeIndexed(way string) []string {
	keys := x.keys("indexed/", way, 1)
	x.putAll(keys, way)
	x.putAll(keys, way)
	return keys
}

// writeLarge writes a value of the largest size, with marks throughout.
func (x *erasure) writeLarge(way string) []string {
	key, value := x.key(way), bytes.Repeat([]byte("."), api.DefaultMaxValueBytes)
	for at := 0; at < len(value); at += 50_000 {
		copy(value[at:], x.mark(way))
	}
	last := x.mark(way)
	copy(value[len(value)-len(last):], last)
	x.put(key, value)
	return []string{key}
}

// writeHash sets three fields of a Redis hash. Then it overwrites one, and deletes one.
func (x *erasure) writeHash(way string) []string {
	conn, err := x.desk.Dial(x.within(patience), pick(x.draws, x.nodes...).addr(redisPort))
	x.must(err)
	defer conn.Close()
	replies := bufio.NewReader(conn)
	send := func(want string, args ...string) {
		request := fmt.Appendf(nil, "*%d\r\n", len(args))
		for _, arg := range args {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
		}
		x.must(errorOf(conn.Write(request)))
		if reply, err := replies.ReadString('\n'); reply != want+"\r\n" {
			x.fail("%q: %q, want %q: %v", args, reply, want, err)
		}
		x.noteSent(args...)
	}
	key, kept, changed, deleted, keptValue, newValue := x.key(way), x.mark(way), x.mark(way), x.mark(way), x.mark(way), x.mark(way)
	send(":3", "HSET", key, kept, keptValue, changed, x.mark(way), deleted, x.mark(way))
	send(":0", "HSET", key, changed, newValue)
	send(":1", "HDEL", key, deleted)
	x.readBack(key, kept, keptValue, changed, newValue)
	return []string{key}
}

func (x *erasure) backUpPrefix(prefix string) []byte {
	stream, err := x.c.Backup(x.within(time.Minute), prefix)
	x.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	x.must(err)
	return file
}

// restoreLiveKeys backs up some keys, deletes them, and restores them under another prefix.
func (x *erasure) restoreLiveKeys(way string) (restored []string) {
	folder := fmt.Sprintf("backup-%x/", x.draws.Uint64())
	keys, from, into := x.keys(folder, way, 10), erasurePrefix+folder, erasurePrefix+"from-"+folder
	x.putAll(keys, way)
	file, values := x.backUpPrefix(from), x.liveItems()
	x.deleteAll(keys)
	x.must(errorOf(x.c.ImportBackup(x.within(time.Minute), bytes.NewReader(file), from, into)))
	for _, key := range keys {
		restored = append(restored, into+strings.TrimPrefix(key, from))
		x.noteWrite(restored[len(restored)-1], values[key])
	}
	return restored
}

// restoreIntoEmptyCluster forms the cluster of the run from the backup of another one. It reports whether that is whole.
func (x *erasure) restoreIntoEmptyCluster() bool {
	form := func() {
		x.world.form()
		for _, n := range x.nodes {
			x.must(x.await(func() error { return x.checkReady(n) }))
		}
		x.c = x.connect()
	}
	form()
	x.putAll(x.keys("", "restored", 60), "restored")
	file := x.backUpPrefix("")
	x.stopNodes(x.nodes...)
	x.elsewhere, x.nodes = len(x.nodes), nil
	form()
	x.must(errorOf(x.c.Restore(x.within(time.Minute), bytes.NewReader(file))))
	return x.makeWhole()
}

// storeResponses sends requests with idempotency keys, whose stored responses have values and keys. Then it deletes those.
func (x *erasure) storeResponses() {
	const way = "keyed"
	folder := erasurePrefix + "{keyed}/"
	keys, patch, idempotencyKeys := x.keys("{keyed}/", way, 4), x.mark(way), x.keys("", way, 4)
	x.put(keys[0], x.value(way), client.IdempotencyKey(idempotencyKeys[0]))
	x.putAll(keys[1:], way)
	values := x.liveItems()
	x.must(errorOf(x.c.Patch(x.within(patience), keys[1], map[string]any{"patch": patch}, client.IdempotencyKey(idempotencyKeys[1]))))
	x.transact(x.newTxn().ListKeys(client.Range{Prefix: folder}, 10).Add("listings", 1).IdempotencyKey(idempotencyKeys[2]))
	x.pass(30 * time.Second) // the vacuum must wait for the last response, not the first
	x.replay = client.NewTxn().Get(keys[2]).Get(keys[3]).Add("reads", 1).IdempotencyKey(idempotencyKeys[3])
	x.transact(x.replay)
	x.noteSent(append(idempotencyKeys, patch)...)
	addErasureMarks(x.inRecord, slices.Concat(keys, idempotencyKeys, []string{patch})...)
	for _, key := range keys {
		addErasureMarks(x.inRecord, string(values[key]))
	}
	x.deleteAll(keys)
}

// passTheDay lets most of the vacuum's wait pass, with a restart. The vacuum must not take the stored responses from their clients.
func (x *erasure) passTheDay(left time.Duration) {
	const beforeRestart, stillStored = 2 * time.Hour, 23 * time.Hour
	began := time.Now()
	x.event("the vacuum waits for %v", left)
	if left < stillStored || left > 25*time.Hour {
		x.fail("the vacuum waits for %v, want about a day", left)
	}
	x.pass(beforeRestart)
	x.stopNodes(x.nodes...)
	x.startAll()
	x.pass(stillStored - time.Since(began))
	if res, err := x.c.Transact(x.within(patience), x.replay); err != nil || !res.Replayed || !erasureMarks.Match(res.Results[0].Value) {
		x.fail("after %v the response is no longer stored: %+v, %v", stillStored, res, err)
	}
	x.pass(left - time.Since(began) - 10*time.Second)
}
