package main

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// input is the kind of data that a feature works on.
type input int

const (
	binaryValues input = iota // of a few hundred bytes, or of nearly 1 MiB
	jsonValues                // of the same sizes
	counters                  // These have only the small size.
	smallValues               // likewise
	batchValues               // small ones, a few or thousands in each call
	records                   // thousands, or as many as -keys says
	oneJournal                // with thousands of entries, or a tenth of -keys
	backlog                   // in a few journals, or in thousands
)

// state is what must hold of the records before a feature is used.
type state int

const (
	stored state = iota + 1
	indexed
	absent
)

// feature is what the table breadth measures through each of its interfaces.
type feature struct {
	name       string
	input      input
	interfaces string // separated by spaces
	writes     bool   // the cleanup after it counts
	sweeps     bool   // that includes a sweep
	once       bool   // it is not repeated
	needs      state  // 0 means stored
	leaves     state  // likewise
}

// The interfaces. redis-server is redis-py at a Redis server, which shows only what that client costs.
const (
	libraries       = "sdk python asyncio"
	everyInterface  = "http " + libraries + " redis cli"
	knownInterfaces = everyInterface + " redis-server"
)

// features are in the order in which they are measured, which lets each find the records as it needs them.
var features = []feature{
	{name: "get", input: binaryValues, interfaces: knownInterfaces},
	{name: "put", input: binaryValues, interfaces: everyInterface, writes: true},
	{name: "put-once", input: binaryValues, interfaces: "sdk", writes: true},
	{name: "append", input: binaryValues, interfaces: "http " + libraries, writes: true},
	{name: "watch", input: binaryValues, interfaces: "sdk python", writes: true},
	{name: "patch", input: jsonValues, interfaces: "http " + libraries + " cli", writes: true},
	{name: "add", input: counters, interfaces: everyInterface, writes: true},
	{name: "transfer", input: counters, interfaces: everyInterface, writes: true},
	{name: "write16", input: smallValues, interfaces: "http " + libraries + " redis", writes: true},
	{name: "lock", input: smallValues, interfaces: "sdk python cli", writes: true},
	{name: "get-many", input: batchValues, interfaces: "http " + libraries + " redis"},
	{name: "put-many", input: batchValues, interfaces: "http " + libraries + " redis", writes: true},
	{name: "entries", input: oneJournal, interfaces: libraries + " cli"},
	{name: "consume", input: backlog, interfaces: libraries, writes: true, once: true},
	{name: "import", input: records, interfaces: "cli", writes: true, once: true, needs: absent},
	{name: "export", input: records, interfaces: "sdk cli"},
	{name: "list", input: records, interfaces: everyInterface},
	{name: "csv", input: records, interfaces: "cli"},
	{name: "du", input: records, interfaces: "cli"},
	{name: "count", input: records, interfaces: libraries + " cli"},
	{name: "total", input: records, interfaces: "http " + libraries + " cli"},
	{name: "backup", input: records, interfaces: "cli"},
	{name: "index", input: records, interfaces: "cli", writes: true, once: true, leaves: indexed},
	{name: "query-page", input: records, interfaces: "http " + libraries + " cli", needs: indexed, leaves: indexed},
	{name: "query", input: records, interfaces: libraries + " cli", needs: indexed, leaves: indexed},
	{name: "update-all", input: records, interfaces: "cli", writes: true, sweeps: true, once: true},
	{name: "delete", input: records, interfaces: "cli", writes: true, sweeps: true, once: true, leaves: absent},
	{name: "restore", input: records, interfaces: "cli", writes: true, once: true, needs: absent},
}

// breadthRows are the names for -rows.
func breadthRows() string {
	var names []string
	for _, f := range features {
		names = append(names, f.name)
	}
	return strings.Join(names, ",")
}

// dataset is an input with its sizes.
type dataset struct {
	job.Job         // Prefix, Count, Bytes, Batch and Seed are set
	input    input  // its kind
	journals int    // that share the entries
	copyRows []byte // for PostgreSQL, once it is staged
	about    string // describes the size, and what an operation is
}

// drawDataset draws the sizes and the prefix of an input from a seed. It reports false if the input has no large size.
func drawDataset(in input, large bool, seed uint64, manyKeys int) (dataset, bool) {
	r := rand.New(rand.NewPCG(seed, uint64(in)))
	between := func(low, high int) int { return low + r.IntN(high-low+1) }
	choose := func(small, big int) int {
		if large {
			return big
		}
		return small
	}
	d := dataset{input: in}
	d.Seed = uint64(choose(r.Int(), r.Int()))
	d.Prefix = fmt.Sprintf("%08x/", uint32(d.Seed))
	d.Count, d.Bytes = between(15_000, 25_000), between(100, 300)
	switch in {
	case binaryValues, jsonValues:
		d.Count, d.Bytes = choose(d.Count, between(20, 30)), choose(d.Bytes, between(1000, 1023)<<10)
		d.about = fmt.Sprintf("call with %d bytes", d.Bytes)
	case counters, smallValues:
		d.about = "call"
		return d, !large
	case batchValues:
		d.Batch = choose(between(10, 30), between(8000, 12_000))
		d.about = fmt.Sprintf("key of %d", d.Batch)
	case records:
		d.Count = choose(d.Count, between(manyKeys, manyKeys+manyKeys/20))
		d.about = fmt.Sprintf("record of %d", d.Count)
	case oneJournal:
		d.Count, d.journals = choose(between(1000, 3000), between(manyKeys/10, manyKeys/8)), 1
		d.about = fmt.Sprintf("entry of %d", d.Count)
	case backlog:
		d.journals = choose(between(2, 4), between(5000, 5200))
		d.Count = d.journals * choose(between(1000, 2000), between(2, 10))
		d.about = fmt.Sprintf("entry of %d in %d journals", d.Count, d.journals)
	}
	return d, true
}

// each calls visit with the keys of a dataset and their values, until that returns false. Journals have the key of their counter.
func (d *dataset) each(visit func(key string, value []byte) bool) {
	r, binary, text := d.Random(), d.Value(), newText(d.Bytes)
	document := func() []byte {
		const format = `{"state":"s%d","amount":%d,"text":"%s"}`
		return fmt.Appendf(nil, format, r.IntN(job.States), r.IntN(job.MaxAmount), valueFrom(text, d.Bytes-len(format), r))
	}
	for i := range d.Count {
		key, value := d.Key(i), binary
		switch d.input {
		case jsonValues:
			value = document()
		case counters:
			value = []byte("0")
		case records:
			key, value = fmt.Sprintf("%s%016x", d.Prefix, r.Uint64()), document()
		case oneJournal, backlog:
			key, value = fmt.Sprintf("%s{%d}", d.Prefix, i*d.journals/d.Count), document()
		case binaryValues, smallValues, batchValues:
		}
		if !visit(key, value) {
			return
		}
	}
}
