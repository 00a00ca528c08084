package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
)

// rangeWorkload is the data of the clients that use ranges.
type rangeWorkload struct {
	w        *world
	datasets []*dataset // clients use the last one
	values   int
	unknown  []unknownTxn
	running  int  // clients that have not stopped
	calm     bool // see checkProgress
}

// dataset is a few keys under one prefix, with a history of their own. Clients move on to a new one before its history becomes hard to
// check. For the prefix r7/ the keys are r7/x, r7/y, and r7/{a7}/0 to 3 and r7/{b7}/0 to 3.
type dataset struct {
	l        *rangeWorkload
	prefix   string
	tags     [2]string // the prefixes with a tag
	history  *sortedmap.Recorder
	actions  []rangeAction
	writers  int               // the other clients only take snapshots
	slow     bool              // all snapshots are slow, and none begins with a cut
	slowCuts bool              // their steps stall, also in a calm cluster
	ttls     float64           // the share of puts with a TTL
	seen     map[string]string // the latest value of each key that a client has read
	expiring map[string]bool   // keys that were put with a TTL
}

const (
	keysOfTag          = 4
	maxDatasetRequests = 70
	maxDatasetUnknown  = 6
	maxRangeTTL        = 250 * time.Millisecond
	expiringSuffix     = "t" // of the values of keys with a TTL
)

// current returns the dataset for the next request.
func (l *rangeWorkload) current() *dataset {
	if n := len(l.datasets); n > 0 {
		if requests, unknown := l.datasets[n-1].history.Size(); requests < maxDatasetRequests && unknown < maxDatasetUnknown {
			return l.datasets[n-1]
		}
	}
	return l.newDataset()
}

// newDataset draws what clients do with a dataset. Each lacks something, because one request's locks hide the bugs of another's.
func (l *rangeWorkload) newDataset() *dataset {
	w, number := l.w, len(l.datasets)
	d := &dataset{
		l: l, prefix: fmt.Sprintf("r%d/", number), history: sortedmap.NewRecorder(func() time.Duration { return w.now }),
		writers: rangeClients, seen: make(map[string]string), expiring: make(map[string]bool),
	}
	for i, name := range []string{"a", "b"} {
		d.tags[i] = fmt.Sprintf("%s{%s%d}/", d.prefix, name, number)
	}
	l.datasets = append(l.datasets, d)
	if !l.calm && w.chance(0.2) {
		d.actions, d.writers, d.slow = []rangeAction{(*rangeClient).moveItem}, 1, true
		return d
	}
	d.actions = []rangeAction{(*rangeClient).randomTxn}
	for _, a := range rangeActions() {
		if w.chance(0.5) {
			d.actions = append(d.actions, a)
		}
	}
	d.writers -= w.rng.IntN(3)
	if w.cfg.TTLs && w.chance(0.5) {
		d.ttls = w.rng.Float64()
	}
	return d
}

func (d *dataset) keys() []string {
	keys := []string{d.prefix + "x", d.prefix + "y"}
	for _, tag := range d.tags {
		for i := range keysOfTag {
			keys = append(keys, tag+strconv.Itoa(i))
		}
	}
	return keys
}

func (d *dataset) partitionOf(key string) ring.PartitionID { return d.l.w.ring.Partition([]byte(key)) }

func (d *dataset) someKey() string {
	keys := d.keys()
	return keys[d.l.w.rng.IntN(len(keys))]
}

func (d *dataset) someKeyOf(tag string) string { return tag + strconv.Itoa(d.l.w.rng.IntN(keysOfTag)) }

// someTags returns both tags in a random order.
func (d *dataset) someTags() (one, other string) {
	i := d.l.w.rng.IntN(2)
	return d.tags[i], d.tags[1-i]
}

// someSpan returns the keys of a tag, or a part of them that may be empty.
func (d *dataset) someSpan() sortedmap.Span {
	tag, _ := d.someTags()
	s := sortedmap.Prefix(tag)
	if d.l.w.chance(0.25) {
		s.Start = d.someKeyOf(tag)
	}
	if d.l.w.chance(0.25) {
		s.End = d.someKeyOf(tag)
	}
	return s
}

// put returns a put of a unique value.
func (d *dataset) put(key string) sortedmap.Op {
	w := d.l.w
	d.l.values++
	op := sortedmap.Put(key, strconv.Itoa(d.l.values))
	if w.chance(d.ttls) {
		return d.withTTL(op, maxRangeTTL)
	}
	return op
}

func (d *dataset) withTTL(put sortedmap.Op, most time.Duration) sortedmap.Op {
	put.TTL = d.l.w.randomDuration(minTTL, most).Truncate(time.Millisecond)
	put.Value += expiringSuffix
	d.expiring[put.Span.Start] = true
	return put
}

func (d *dataset) someCondition() sortedmap.Condition {
	rng := d.l.w.rng
	switch rng.IntN(4) {
	case 0:
		key := d.someKey()
		return sortedmap.Is(key, d.seen[key])
	case 1:
		return sortedmap.Count(d.someSpan(), rng.IntN(3), sortedmap.NoMax)
	}
	least := rng.IntN(2)
	return sortedmap.Count(d.someSpan(), least, least+rng.IntN(keysOfTag))
}

// someBranch returns one to five operations. No range follows a write, which would be invalid if they overlapped.
func (d *dataset) someBranch() (ops []sortedmap.Op) {
	w := d.l.w
	for len(ops) == 0 {
		for range w.rng.IntN(3) {
			read := sortedmap.List(d.someSpan(), w.rng.IntN(keysOfTag))
			if read.KeysOnly = w.chance(0.1); w.chance(0.4) {
				read = sortedmap.Get(d.someKey())
			}
			ops = append(ops, read)
		}
		if w.chance(0.3) {
			ops = append(ops, sortedmap.DeleteRange(d.someSpan(), w.rng.IntN(3)))
		}
		for range w.rng.IntN(3) {
			if key := d.someKey(); w.chance(0.2) {
				ops = append(ops, sortedmap.Delete(key))
			} else {
				ops = append(ops, d.put(key))
			}
		}
	}
	return ops
}

// prefixOf returns the prefix that a client sends with a span: with its tag, if it begins in one.
func (d *dataset) prefixOf(s sortedmap.Span) string {
	for _, tag := range d.tags {
		if strings.HasPrefix(s.Start, tag) {
			return tag
		}
	}
	return d.prefix
}

// end records a response.
func (d *dataset) end(call *sortedmap.Call, out sortedmap.Response) {
	for _, r := range out.Results {
		for _, it := range r.Items {
			d.seen[it.Key] = it.Value
		}
	}
	d.l.w.traceEvent("answer for a dataset", uint64(out.Status), uint64(len(out.Results)))
	call.End(out)
}

// found returns the response to a request that only lists.
func found(items ...sortedmap.Item) sortedmap.Response {
	return sortedmap.Response{Status: sortedmap.Then, Results: []sortedmap.Result{{Items: items}}}
}
