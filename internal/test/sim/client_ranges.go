package sim

import (
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/storage/command"
)

// rangeClient sends one request after the other for the current dataset: transactions with ranges, plain requests and snapshots.
type rangeClient struct {
	txnClient
	number int
}

// rangeAction sends a request, and calls then when it has ended.
type rangeAction func(c *rangeClient, d *dataset, then func())

const rangeClients = 7

// rangeActions lists what the clients of a dataset may do.
func rangeActions() []rangeAction {
	return []rangeAction{
		(*rangeClient).randomTxn, (*rangeClient).fillOther, (*rangeClient).pop, (*rangeClient).cross, (*rangeClient).readKeys,
		(*rangeClient).putBoth, (*rangeClient).deleteThenGet, (*rangeClient).getSomeKey, (*rangeClient).writeKey, (*rangeClient).snapshot,
		(*rangeClient).countExpiring,
	}
}

func (w *world) newRangeClient(number int) *rangeClient {
	return &rangeClient{txnClient{w: w, id: 3000 + number}, number}
}

// startRangeClients starts clients that run until stopped returns true.
func (w *world) startRangeClients(stopped func() bool) {
	for i := range rangeClients {
		c := w.newRangeClient(i)
		w.ranges.repeat(stopped, 60*time.Millisecond, func(then func()) {
			d, action := w.ranges.current(), (*rangeClient).snapshot
			switch {
			case c.number >= d.writers:
			case w.chance(0.02):
				action = (*rangeClient).listAcrossTags
			default:
				action = d.actions[w.rng.IntN(len(d.actions))]
			}
			action(c, d, then)
		})
	}
}

// repeat runs a client, which waits for up to think before each request.
func (l *rangeWorkload) repeat(stopped func() bool, think time.Duration, request func(then func())) {
	var next func()
	next = func() {
		wait := l.w.thinkTime(think)
		if l.calm { // its checks need load, also in an idle run
			wait = l.w.randomDuration(0, think)
		}
		l.w.after(wait, func() {
			if stopped() {
				l.running--
				return
			}
			request(next)
		})
	}
	l.running++
	next()
}

func (c *rangeClient) randomTxn(d *dataset, then func()) {
	in := sortedmap.Request{Then: d.someBranch()}
	for range c.w.rng.IntN(4) / 2 * (1 + c.w.rng.IntN(2)) {
		in.If = append(in.If, d.someCondition())
	}
	if len(in.If) > 0 && c.w.chance(0.5) {
		in.Else = d.someBranch()
	}
	c.transact(d, in, then)
}

// fillOther puts a key into one tag if the other has few. Otherwise it empties that one.
func (c *rangeClient) fillOther(d *dataset, then func()) {
	one, other := d.someTags()
	in := sortedmap.Do(d.put(d.someKeyOf(other)))
	in.If = []sortedmap.Condition{sortedmap.Count(sortedmap.Prefix(one), 0, c.w.rng.IntN(2))}
	if c.w.chance(0.3) {
		in.Else = []sortedmap.Op{sortedmap.DeleteRange(sortedmap.Prefix(one), 0)}
	}
	c.transact(d, in, then)
}

// pop takes the first key of a tag, and notes that in another key.
func (c *rangeClient) pop(d *dataset, then func()) {
	tag, _ := d.someTags()
	queue := sortedmap.Prefix(tag)
	c.transact(d, sortedmap.Do(sortedmap.List(queue, 1), sortedmap.DeleteRange(queue, 1), d.put(d.someKey())), then)
}

// cross empties the ends of both tags. Then it runs two transactions at once, each of which lists one tag and appends to the other.
func (c *rangeClient) cross(d *dataset, then func()) {
	end := func(tag string, from int) sortedmap.Span {
		return sortedmap.Span{Start: tag + strconv.Itoa(from), End: sortedmap.Prefix(tag).End}
	}
	const last = keysOfTag - 1
	c.transact(d, sortedmap.Do(sortedmap.DeleteRange(end(d.tags[0], last), 0), sortedmap.DeleteRange(end(d.tags[1], last), 0)), func() {
		c.w.after(c.w.randomDuration(0, 50*time.Millisecond), func() {
			done, from := afterAll(len(d.tags), then), last*c.w.rng.IntN(2)
			for i, tag := range d.tags {
				c.transact(d, sortedmap.Do(sortedmap.List(end(tag, from), 0), d.put(end(d.tags[1-i], last).Start)), done)
			}
		})
	})
}

// deleteThenGet deletes a range, and reads its keys as soon as that is acknowledged. The commit may still be under way then.
func (c *rangeClient) deleteThenGet(d *dataset, then func()) {
	one, other := d.someTags()
	c.transact(d, sortedmap.Do(sortedmap.DeleteRange(sortedmap.Prefix(one), 0), d.put(d.someKeyOf(other))), func() {
		done := afterAll(keysOfTag, then)
		for i := range keysOfTag {
			c.getKey(d, one+strconv.Itoa(i), done)
		}
	})
}

// countExpiring puts a key, and counts it in one transaction after the other. If it has a TTL, that ends while one of them is prepared.
func (c *rangeClient) countExpiring(d *dataset, then func()) {
	one, other := d.someTags()
	key := d.someKeyOf(one)
	put, left := d.put(key), 4
	if c.w.cfg.TTLs {
		put = d.withTTL(sortedmap.Put(key, put.Value), 100*time.Millisecond)
	}
	var count func()
	count = func() {
		if left--; left < 0 {
			then()
			return
		}
		in := sortedmap.Do(d.put(d.someKeyOf(other)))
		in.If = []sortedmap.Condition{sortedmap.Count(sortedmap.Prefix(key), 1, 1)}
		c.transact(d, in, count)
	}
	c.transact(d, sortedmap.Do(put), count)
}

// readKeys reads all keys by their names, which takes no locks.
func (c *rangeClient) readKeys(d *dataset, then func()) {
	var in sortedmap.Request
	for _, key := range d.keys() {
		in.Then = append(in.Then, sortedmap.Get(key))
	}
	c.transact(d, in, then)
}

// putBoth writes in both tags, and takes a snapshot as soon as that is acknowledged.
func (c *rangeClient) putBoth(d *dataset, then func()) {
	c.transact(d, sortedmap.Do(d.put(d.someKeyOf(d.tags[0])), d.put(d.someKeyOf(d.tags[1]))), func() { c.snapshot(d, then) })
}

// moveItem moves the only key of a dataset to the other tag. So a reader that misses one move can find both tags empty.
func (c *rangeClient) moveItem(d *dataset, then func()) {
	a, b := sortedmap.Prefix(d.tags[0]), sortedmap.Prefix(d.tags[1])
	c.transact(d, sortedmap.Request{
		If:   []sortedmap.Condition{sortedmap.Count(a, 1, sortedmap.NoMax)},
		Then: []sortedmap.Op{sortedmap.DeleteRange(a, 0), d.put(d.tags[1] + "0")},
		Else: []sortedmap.Op{sortedmap.DeleteRange(b, 0), d.put(d.tags[0] + "0")},
	}, then)
}

// listAcrossTags lists a range that has a tag only in its bounds. That is invalid, but an answer would have to be right.
func (c *rangeClient) listAcrossTags(d *dataset, then func()) {
	tag, _ := d.someTags()
	span := sortedmap.Span{Start: d.prefix + "w" + tag[len(d.prefix):], End: tag + "9"}
	c.transact(d, sortedmap.Do(sortedmap.List(span, 0)), then)
}

func (c *rangeClient) getSomeKey(d *dataset, then func()) { c.getKey(d, d.someKey(), then) }

func (c *rangeClient) getKey(d *dataset, key string, then func()) {
	gateway := c.w.randomNode()
	if gateway == nil {
		then()
		return
	}
	call := d.history.Begin(c.id, sortedmap.Do(sortedmap.Get(key)))
	c.w.send(gateway, &request{kind: readKey, group: d.partitionOf(key), key: []byte(key), done: func(rep reply) {
		switch {
		case rep.outcome != answered:
			call.Abort()
		case rep.found:
			d.end(call, found(sortedmap.Item{Key: key, Value: string(rep.item.Value)}))
		default:
			d.end(call, found())
		}
		then()
	}})
}

// writeKey puts or deletes a key without a transaction.
func (c *rangeClient) writeKey(d *dataset, then func()) {
	key, gateway := d.someKey(), c.w.randomNode()
	if gateway == nil {
		then()
		return
	}
	c.sendWrite(d, gateway, key, then)
}

func (c *rangeClient) sendWrite(d *dataset, gateway *node, key string, then func()) {
	op, in := sortedmap.DeleteRange(sortedmap.Key(key), 0), register.Request{Kind: register.Delete}
	if c.w.chance(0.8) {
		op = d.put(key)
		in = register.Request{Kind: register.Put, Value: op.Value, TTL: op.TTL}
	}
	call := d.history.Begin(c.id, sortedmap.Do(op))
	r := &request{kind: writeKey, group: d.partitionOf(key), key: []byte(key), data: encodeWrite(key, in), attemptTimeout: plainTimeout}
	r.refusedLate = call.Abort
	r.done = func(rep reply) {
		switch {
		case rep.outcome == noEffect:
			call.Abort()
		case rep.outcome == unknown:
			d.end(call, sortedmap.Response{})
		case rep.result.Status == command.StatusDeleted:
			d.end(call, sortedmap.Response{Status: sortedmap.Then, Results: []sortedmap.Result{{Deleted: 1}}})
		default:
			d.end(call, found())
		}
		then()
	}
	c.w.send(gateway, r)
}

// atTheLatest returns a function that calls then once, and calls it after d: the goroutine that would do so may end with its process.
func (w *world) atTheLatest(d time.Duration, then func()) func() {
	then = sync.OnceFunc(then)
	w.after(d, then)
	return then
}

// afterAll returns a function whose n-th call calls then.
func afterAll(n int, then func()) func() {
	return func() {
		if n--; n == 0 {
			then()
		}
	}
}
