package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// finish records the outcome in the history of lists, as far as the client knows it.
func (d *clientTxn) finish() {
	w := d.c.w
	switch o := d.answer; {
	case o == nil && d.unknown:
		w.stats.TxnUnknown++
		d.write.Unknown()
		d.read.Abort()
	case o == nil:
		w.stats.TxnAborted++
		d.write.Abort()
		d.read.Abort()
	case o.Decision == command.DecideThen:
		w.stats.TxnCommitted++
		d.write.Commit(d.listsRead(o.Results, d.req.Then)...)
		d.read.Abort()
		w.workload.checkSnapshot(o.Results, d.itemExisted)
		w.workload.itemExists = w.workload.itemExists || movesItem(d.req)
	case o.Decision == command.DecideElse:
		w.stats.TxnElse++
		d.write.Abort()
		d.read.Commit(d.listsRead(o.Results, d.req.Else)...)
	default:
		w.stats.TxnRefused++
		d.write.Abort()
		d.recordRefusal(o)
	}
}

func movesItem(r *txn.Request) bool {
	return len(r.If) > 0 && strings.HasPrefix(string(r.If[0].Key), "item/")
}

// listsRead returns the lists that a transaction has read. It also records the versions that its puts have created.
func (d *clientTxn) listsRead(results []command.OpResult, ops []command.TxnOp) [][]serial.Value {
	w := d.c.w
	if len(results) != len(ops) {
		w.violate("%d results of %d operations", len(results), len(ops))
		return nil
	}
	var out [][]serial.Value
	for i := range results {
		r := &results[i]
		key := string(r.Key)
		switch {
		case !strings.HasPrefix(key, "list/"):
		case r.Kind == command.OpGet:
			list := w.workload.readList(key, r.Value, r.Version)
			d.c.seen[key] = listVersion{r.Version, list}
			out = append(out, list)
		case r.Kind == command.OpTouch: // the transaction has read the list just before
			same := d.c.seen[key].list
			w.workload.recordList(key, r.Version, same)
			d.c.seen[key] = listVersion{r.Version, same}
		case r.Kind == command.OpPut:
			made := d.expected[key].list
			w.workload.recordList(key, r.Version, made)
			d.c.seen[key] = listVersion{r.Version, made}
		}
	}
	return out
}

// recordRefusal handles a failed condition. The answer has the versions of all lists with conditions, from one point in time (rule
// R6). Their contents are looked up at the end, see versionRead.
func (d *clientTxn) recordRefusal(o *txn.Outcome) {
	if len(o.Failed) == 0 {
		d.c.w.violate("a transaction was refused without a failed condition")
	}
	failed := make(map[string]command.Version)
	byOp := false
	for _, f := range o.Failed {
		byOp = byOp || f.In != txn.InIf
		failed[string(f.Key)] = f.Version
	}
	if !byOp && movesItem(d.req) {
		d.checkItemConditions(failed)
	}
	g := versionRead{handle: d.readIndex}
	for i := range d.req.If {
		c := &d.req.If[i]
		key := string(c.Key)
		if !strings.HasPrefix(key, "list/") {
			continue
		}
		v, wrong := failed[key]
		if wrong && c.Test != command.TestValue {
			if v == d.expected[key].version && c.Test == command.TestVersion {
				d.c.w.violate("a condition on version %d of %s failed although it held", v, key)
			}
			if d.c.seen[key].version != v {
				delete(d.c.seen, key)
			}
		} else if !wrong {
			v = d.expected[key].version
		}
		g.keys, g.versions = append(g.keys, key), append(g.versions, v)
	}
	d.read.Commit(make([][]serial.Value, len(d.readKeys))...)
	if byOp {
		g.keys = nil // the answer says nothing about the conditions
	}
	d.c.w.workload.versionReads = append(d.c.w.workload.versionReads, g)
}

// checkItemConditions derives from the failed conditions how many keys hold the item.
func (d *clientTxn) checkItemConditions(failed map[string]command.Version) {
	there := 0
	for i := range d.req.If {
		_, wrong := failed[string(d.req.If[i].Key)]
		if wrong != (d.req.If[i].Test == command.TestExists) {
			there++
		}
	}
	d.c.w.workload.checkItem(there, d.itemExisted)
}

// plainTimeout is the timeout of plain requests to keys that transactions may have locked.
const plainTimeout = time.Second

// plainGet reads one list.
func (c *txnClient) plainGet(then func()) {
	key := listKey(c.w.rng.IntN(listKeys))
	gateway := c.w.randomNode()
	if gateway == nil {
		then()
		return
	}
	h, _ := c.w.workload.begin(c.id, []serial.Op{serial.Read(serial.Key(key))})
	c.w.send(gateway, &request{
		kind: readKey, group: c.w.ring.Partition([]byte(key)), key: []byte(key), ignoreLocks: c.w.cfg.Bugs.IgnoreLocks,
		done: func(rep reply) {
			if rep.outcome != answered {
				h.Abort()
				then()
				return
			}
			list := c.w.workload.readList(key, rep.item.Value, rep.item.Version)
			c.seen[key] = listVersion{rep.item.Version, list}
			h.Commit(list)
			then()
		},
	})
}

// plainPut appends to a list, if it has not changed since the client last saw it.
func (c *txnClient) plainPut(then func()) {
	key := listKey(c.w.rng.IntN(listKeys))
	was := c.seen[key]
	gateway := c.w.randomNode()
	if gateway == nil {
		then()
		return
	}
	l := &c.w.workload
	v := l.newValue()
	list := slices.Concat(was.list, []serial.Value{v})
	in := register.Request{Kind: register.Put, Value: string(l.encodeList(list)), Cond: register.IfVersion, Version: uint64(was.version)}
	if was.version == 0 {
		in.Cond = register.IfAbsent
	}
	h, _ := l.begin(c.id, []serial.Op{serial.Read(serial.Key(key)), serial.Append(serial.Key(key), v)})
	c.w.send(gateway, &request{
		kind: writeKey, group: c.w.ring.Partition([]byte(key)), key: []byte(key), data: encodeWrite(key, in), attemptTimeout: plainTimeout,
		done: func(rep reply) {
			c.finishPut(key, was.list, list, h, rep)
			then()
		},
	})
}

func (c *txnClient) finishPut(key string, was, list []serial.Value, h *serial.Handle, rep reply) {
	switch {
	case rep.outcome == unknown:
		h.Unknown()
		delete(c.seen, key)
	case rep.outcome == noEffect, rep.result.Status == command.StatusConditionFailed:
		h.Abort()
		delete(c.seen, key)
	default:
		c.w.workload.recordList(key, rep.result.Version, list)
		c.seen[key] = listVersion{rep.result.Version, list}
		h.Commit(was)
	}
}

// askStatus queries the status of a recent transaction, which may still be running.
func (c *txnClient) askStatus(then func()) {
	all := c.w.txns.all
	gateway := c.w.randomNode()
	if len(all) == 0 || gateway == nil || gateway.txns == nil {
		then()
		return
	}
	f := all[len(all)-1-c.w.rng.IntN(min(len(all), 8))]
	ended := false
	end := func() {
		if !ended {
			ended = true
			then()
		}
	}
	c.w.after(defaultTimeout+2*time.Second, end) // the node may crash
	gateway.txns.status(f.name, func(st txn.Status) {
		f.recordStatus(c.w, st)
		end()
	})
}

func (f *txnRecord) recordStatus(w *world, st txn.Status) {
	w.stats.StatusQueries++
	switch st {
	case txn.StatusCommitted:
		f.setResult(w, resultCommitted)
	case txn.StatusAborted:
		f.setResult(w, resultAborted)
	}
}
