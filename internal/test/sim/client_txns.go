package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// txnClient runs one transaction after the other through random nodes, mixed with plain requests to the same lists.
type txnClient struct {
	w    *world
	id   int
	seen map[string]listVersion // latest known version of each list
}

// listVersion is a version of a list.
type listVersion struct {
	version command.Version
	list    []serial.Value
}

// clientTxn is a transaction request of a client with its entries in the history of lists.
type clientTxn struct {
	c     *txnClient
	req   *txn.Request
	ops   []serial.Op    // of the then branch
	write *serial.Handle // history entry if the then branch is executed
	// read is the history entry if the transaction only reads the lists of its conditions: in the else branch, or when a condition
	// fails.
	read           *serial.Handle
	readIndex      int      // number of read in the history
	readKeys       []string // keys of read, in the order of the conditions
	expected       map[string]listVersion
	appended       []serial.Value
	deltas         map[string]int64 // changes of accounts and counters
	itemExisted    bool             // before the transaction started
	pendingAnswers int              // number of nodes that have not answered
	answer         *txn.Outcome     // the first one
	unknown        bool             // a node did not know the outcome
	then           func()
}

func (w *world) startTxnClients() {
	for i := range w.cfg.TxnClients {
		c := &txnClient{w: w, id: 1000 + i, seen: make(map[string]listVersion)}
		w.after(w.randomDuration(0, time.Second), c.next)
	}
}

func (c *txnClient) next() {
	if c.w.clientsStopped {
		return
	}
	again := func() { c.w.after(c.w.thinkTime(60*time.Millisecond), c.next) }
	switch n := c.w.rng.IntN(20); {
	case n < 2:
		c.plainGet(again)
	case n < 4:
		c.plainPut(again)
	case n < 6:
		c.askStatus(again)
	case n < 8:
		c.readAll(again)
	case n < 10:
		c.moveItem(again)
	case n < 13:
		c.transfer(again)
	case n < 16:
		c.readThenAppend(again)
	default:
		c.appendLists(c.someLists(), again)
	}
}

// someLists returns the keys of 1 to 4 lists.
func (c *txnClient) someLists() []string {
	keys := make([]string, 0, 4)
	for _, i := range c.w.rng.Perm(listKeys)[:1+c.w.rng.IntN(4)] {
		keys = append(keys, listKey(i))
	}
	return keys
}

func (c *txnClient) newTxn(then func()) *clientTxn {
	d := &clientTxn{c: c, req: &txn.Request{}, expected: make(map[string]listVersion), deltas: make(map[string]int64), then: then}
	d.req.Protocol = []command.Protocol{command.Auto, command.Auto, command.TwoPhase, command.ThreePhase}[c.w.rng.IntN(4)]
	if p := c.w.cfg.Protocol; p != 0 {
		d.req.Protocol = p
	}
	d.req.Timeout = c.w.randomDuration(300*time.Millisecond, 4*time.Second)
	d.itemExisted = c.w.workload.itemExists
	return d
}

// readThenAppend reads lists and then appends to them.
func (c *txnClient) readThenAppend(then func()) {
	keys := c.someLists()
	d := c.newTxn(func() { c.appendLists(keys, then) })
	for _, k := range keys {
		d.get(k)
	}
	d.send()
}

// readAll only reads: lists, and sometimes all accounts and all keys of the item.
func (c *txnClient) readAll(then func()) {
	d := c.newTxn(then)
	for _, k := range c.someLists() {
		d.get(k)
	}
	if c.w.chance(0.6) {
		d.getAll(accountKey, accountKeys)
	}
	if c.w.chance(0.6) {
		d.getAll(itemKey, itemKeys)
	}
	if c.w.chance(0.3) { // adds a write, so that the transaction takes locks
		d.add("counter", 1)
	}
	d.send()
}

// appendLists reads lists and appends to some of them, if they have not changed since the client last saw them.
func (c *txnClient) appendLists(keys []string, then func()) {
	d := c.newTxn(then)
	writes := 1 + c.w.rng.IntN(len(keys))
	d.req.HasElse = c.w.chance(0.5)
	for i, k := range keys {
		d.get(k)
		switch {
		case i < writes:
			d.append(k)
		case c.seen[k].version != 0 && c.w.chance(0.3): // lists are never deleted
			d.req.Then = append(d.req.Then, command.TxnOp{Kind: command.OpTouch, Key: []byte(k)})
		}
	}
	if c.w.chance(0.3) {
		d.useToken()
	}
	d.send()
}

// transfer moves an amount between two accounts. The balance has a lower bound.
func (c *txnClient) transfer(then func()) {
	d := c.newTxn(then)
	p := c.w.rng.Perm(accountKeys)
	if c.w.chance(0.3) {
		d.getAll(accountKey, accountKeys)
	}
	amount := 1 + c.w.rng.Int64N(30)
	least := int64(lowest)
	d.addBound(accountKey(p[0]), -amount, &least)
	d.add(accountKey(p[1]), amount)
	if c.w.chance(0.3) {
		d.get(c.someLists()[0])
	}
	if c.w.chance(0.4) {
		d.useToken()
	}
	d.send()
}

// moveItem moves the item to another key, or creates it.
func (c *txnClient) moveItem(then func()) {
	d := c.newTxn(then)
	p := c.w.rng.Perm(itemKeys)
	for _, i := range p {
		t := command.TestAbsent
		if i == p[0] && d.itemExisted {
			t = command.TestExists
		}
		d.req.If = append(d.req.If, test(itemKey(i), t))
	}
	if d.itemExisted {
		d.req.Then = append(d.req.Then, command.TxnOp{Kind: command.OpDelete, Key: []byte(itemKey(p[0]))})
	}
	d.req.Then = append(d.req.Then, putOf(itemKey(p[1]), []byte("here")))
	d.send()
}

func (d *clientTxn) get(key string) {
	d.req.Then = append(d.req.Then, getOf(key))
	d.ops = append(d.ops, serial.Read(serial.Key(key)))
}

// getAll reads keys that are not lists.
func (d *clientTxn) getAll(key func(int) string, n int) {
	for i := range n {
		d.req.Then = append(d.req.Then, getOf(key(i)))
	}
}

// append appends to a list, if it has not changed since the client last saw it.
func (d *clientTxn) append(key string) {
	w := d.c.w
	was := d.c.seen[key]
	v := w.workload.newValue()
	list := append(slices.Clip(was.list), v)
	cond := test(key, command.TestVersion)
	cond.Want = was.version
	switch {
	case was.version == 0 && w.chance(0.5):
		cond = test(key, command.TestAbsent)
	case w.chance(0.2) && was.version != 0 && len(was.list) > 0:
		cond = test(key, command.TestValue)
		cond.Value = w.workload.encodeList(was.list)
	}
	d.req.If = append(d.req.If, cond)
	d.req.Then = append(d.req.Then, putOf(key, w.workload.encodeList(list)))
	if d.req.HasElse {
		d.req.Else = append(d.req.Else, getOf(key))
	}
	d.ops = append(d.ops, serial.Append(serial.Key(key), v))
	d.readKeys = append(d.readKeys, key)
	d.expected[key] = listVersion{was.version, list}
	d.appended = append(d.appended, v)
}

func (d *clientTxn) add(key string, by int64) { d.addBound(key, by, nil) }

func (d *clientTxn) addBound(key string, by int64, least *int64) {
	d.req.Then = append(d.req.Then, addOf(key, by, least))
	d.deltas[key] += by
}

// useToken adds an idempotency key, and a counter that shows how often the request took effect.
func (d *clientTxn) useToken() {
	l := &d.c.w.workload
	l.tokens++
	var t command.IdempotencyKey
	r := rand.NewChaCha8([32]byte{byte(l.tokens), byte(l.tokens >> 8), 1})
	_, _ = r.Read(t.Hash[:]) // never fails
	_, _ = r.Read(t.BodyHash[:])
	d.req.IdempotencyKey = &t
	d.add("once/"+strconv.Itoa(l.tokens), 1)
	d.req.Then[len(d.req.Then)-1].TTL = 24 * 60 * 60 * 1000 // longer than a run
}

// send sends the request to a node. One with an idempotency key is sent to two or three nodes.
func (d *clientTxn) send() {
	c := d.c
	l := &c.w.workload
	d.write, _ = l.begin(c.id, d.ops)
	looks := make([]serial.Op, 0, len(d.readKeys))
	for _, k := range d.readKeys {
		looks = append(looks, serial.Read(serial.Key(k)))
	}
	d.read, d.readIndex = l.begin(c.id, looks)
	l.requests = append(l.requests, d)
	copies := 1
	if d.req.IdempotencyKey != nil {
		copies = 2 + c.w.rng.IntN(2)
	}
	d.pendingAnswers = copies
	d.sendTo(c.w.randomNode()) // is answered at once if no node runs
	for range copies - 1 {
		c.w.after(c.w.randomDuration(0, 400*time.Millisecond), func() { d.sendTo(c.w.randomNode()) })
	}
}

func (d *clientTxn) sendTo(gateway *node) {
	if gateway == nil || gateway.txns == nil {
		d.answered(nil, txn.ErrUnavailable)
		return
	}
	r := *d.req
	d.c.w.workload.byRequest[&r] = d
	gateway.txns.transact(&r, d.answered)
}

// lostInLine reports whether a request that writes was answered by a read of its conditions.
func (d *clientTxn) lostInLine(o *txn.Outcome) bool {
	id, _, err := txn.IDKeys{Cluster: clusterID}.Parse(o.ID)
	return err == nil && id.Incarnation == 0 && !d.req.ReadOnly()
}

// answered handles the answer of one node.
func (d *clientTxn) answered(o *txn.Outcome, err error) {
	w := d.c.w
	d.pendingAnswers--
	if o != nil && d.lostInLine(o) {
		w.stats.LostInLine++
	}
	switch {
	case o != nil && d.answer == nil:
		d.answer = o
	case o != nil && !sameOutcome(o, d.answer):
		w.violate("two answers for one idempotency key: %+v and %+v", d.answer, o)
	case o == nil:
		d.unknown = d.unknown || errors.Is(err, errDisconnected) || errors.Is(err, txn.ErrUnknownOutcome)
	}
	if d.pendingAnswers > 0 {
		return
	}
	d.finish()
	d.then()
}
