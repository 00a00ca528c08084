package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
	"github.com/ringkv/ringkv/internal/test/serial"
)

const (
	recordPrefix = "rec/"
	// onePartition is a prefix with a complete tag, so the queries of its indexes ask one partition.
	onePartition = recordPrefix + "{one}/"

	// A shelf is replaced by a new one after so many writes, or so many with an unknown outcome. Each of those leaves the place of its
	// records in doubt, perhaps for ever.
	maxShelfWrites  = 120
	maxShelfUnknown = 4

	// largestPadding exceeds the bytes of large values that a node sends with its part of a page, so such a value is fetched again.
	largestPadding = 300 << 10
	minRecordTTL   = 100 * time.Millisecond
)

// valuesOfType has the JSON values that fit each type of field. They are few, so records tie, and some are equal in another spelling.
var valuesOfType = map[string][]string{
	"text":    {`""`, `"a"`, `"\u0061"`, `"a\u0000"`, `"ab"`, `"é"`},
	"number":  {`-1.5`, `0`, `2`, `10`, `1e1`, `9007199254740992`, `9007199254740993`},
	"decimal": {`"-19.90"`, `-19.9`, `"0"`, `"1e1"`, `10`, `"9007199254740993"`},
	"boolean": {`false`, `true`},
	"time": {
		`"1969-12-31T23:59:59Z"`, `"2030-01-01T00:00:00Z"`, `"2030-01-01T02:00:00+02:00"`, `"2030-01-01 01:00+0100"`,
		`"2030-01-01T00:00:00.000000001Z"`,
	},
}

// oddValues are absent, null, or misfits in most types.
var oddValues = []string{``, ``, `null`, `"7"`, `7`, `"2030-01-01T00:00:00"`, `[true]`, `"` + strings.Repeat("long", 80) + `"`}

// recordFields are those of a record beside its ID, its shelf and its padding.
var recordFields = []api.IndexField{
	{Field: "/group", Type: "text"}, {Field: "/rank", Type: "number"}, {Field: "/due", Type: "time"}, {Field: "/open", Type: "boolean"},
	{Field: "/price", Type: "decimal"},
}

// shelf is a few records that the clients write for a while. Afterwards they stay as they are.
type shelf struct {
	number          int
	tag             string   // a prefix that ends with a tag
	tagged          []string // the keys below it
	keys            []string // all that may be patched
	expiring        []string // the others: a patch would keep their TTL
	writes, unknown int
}

func newShelf(number int) *shelf {
	prefix := fmt.Sprintf("%s%d/", recordPrefix, number)
	s := &shelf{number: number, tag: fmt.Sprintf("%s{s%d}", prefix, number), expiring: []string{prefix + "t", prefix + "u"}}
	s.tagged = []string{s.tag + "0", s.tag + "1", s.tag + "2"}
	one := fmt.Sprintf("%s%d/", onePartition, number)
	s.keys = append([]string{prefix + "a", prefix + "a\x00", prefix + "b", prefix + "c", one + "a", one + "b"}, s.tagged...)
	return s
}

// nextShelf returns the shelf for a write.
func (q *queries) nextShelf() *shelf {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.shelf.writes >= maxShelfWrites || q.shelf.unknown >= maxShelfUnknown {
		q.shelf = newShelf(q.shelf.number + 1)
	}
	q.shelf.writes++
	return q.shelf
}

// drawFields draws the members of a record. As a patch they replace all but the padding, so the result does not depend on the old value.
func (q *queries) drawFields(rng *rand.Rand, s *shelf, asPatch bool) map[string]json.RawMessage {
	members := map[string]json.RawMessage{"id": fmt.Append(nil, q.lastID.Add(1)), "shelf": fmt.Append(nil, s.number)}
	for _, f := range recordFields {
		value := pick(rng, valuesOfType[f.Type]...)
		if rng.IntN(8) == 0 {
			value = pick(rng, oddValues...)
		}
		if value == "" && asPatch {
			value = "null"
		}
		if value != "" {
			members[f.Field[1:]] = json.RawMessage(value)
		}
	}
	return members
}

// drawValue draws the value of a put.
func (q *queries) drawValue(rng *rand.Rand, s *shelf) []byte {
	members := q.drawFields(rng, s, false)
	if rng.IntN(12) == 0 {
		members["padding"] = fmt.Appendf(nil, "%q", strings.Repeat("x", min(q.LargestValue, largestPadding)))
	}
	value, _ := json.Marshal(members)
	if rng.IntN(25) == 0 {
		return fmt.Appendf(nil, `{"rank":2,"id":%s`, members["id"]) // no JSON
	}
	return value
}

// RecordOf returns an item for package querycheck. Its value has neither the member "padding" nor null members, and the others in order.
func RecordOf(key string, value []byte) querycheck.Item {
	var members map[string]json.RawMessage
	if json.Unmarshal(value, &members) == nil {
		for name, member := range members {
			if name == "padding" || string(member) == "null" {
				delete(members, name)
			}
		}
		value, _ = json.Marshal(members)
	}
	return querycheck.Item{Key: key, Value: string(value)}
}

func changeTo(key string, value []byte) querycheck.Change {
	return querycheck.Change{Key: key, Value: RecordOf(key, value).Value}
}

// write sends a request with some changes, and records it.
func (q *queries) write(c *worker, s *shelf, kind string, send func() error, changes ...querycheck.Change) {
	began, end := q.Now(), q.history.Write(changes...)
	err := send()
	end(outcomeOf(err))
	q.request(c, kind, began, err, "%q", changes)
	if outcomeOf(err) == serial.Unknown {
		q.mu.Lock()
		defer q.mu.Unlock()
		s.unknown++
	}
}

func (q *queries) put(ctx context.Context, c *worker, s *shelf) {
	key, value := pick(c.rng, slices.Concat(s.keys, s.expiring)...), q.drawValue(c.rng, s)
	change := changeTo(key, value)
	var options []client.PutOption
	if slices.Contains(s.expiring, key) {
		change.TTL = between(c.rng, 0, 4*q.Pause).Truncate(minRecordTTL) + minRecordTTL
		options = append(options, client.TTL(change.TTL))
	}
	q.write(c, s, "put of a record", func() error {
		_, err := c.Put(ctx, key, value, options...)
		return err
	}, change)
}

func (q *queries) patch(ctx context.Context, c *worker, s *shelf) {
	key := pick(c.rng, s.keys...)
	patch, _ := json.Marshal(q.drawFields(c.rng, s, true))
	q.write(c, s, "patch of a record", func() error {
		_, err := c.Patch(ctx, key, json.RawMessage(patch))
		return err
	}, changeTo(key, patch))
}

func (q *queries) delete(ctx context.Context, c *worker, s *shelf) {
	key := pick(c.rng, s.keys...)
	q.write(c, s, "delete of a record", func() error { return c.Delete(ctx, key) }, querycheck.Change{Key: key})
}

// transact puts, patches and deletes up to four records. One transaction in five also deletes the range of the shelf's tag.
func (q *queries) transact(ctx context.Context, c *worker, s *shelf) {
	txn := client.NewTxn(client.Protocol(pick(c.rng, api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC)))
	keys := slices.Clone(s.keys)
	var changes []querycheck.Change
	if c.rng.IntN(5) == 0 {
		txn.DeleteRange(client.Range{Prefix: s.tag})
		keys = slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(s.tagged, key) })
		for _, key := range s.tagged {
			changes = append(changes, querycheck.Change{Key: key})
		}
	}
	for _, i := range c.rng.Perm(len(keys))[:1+c.rng.IntN(4)] {
		var value []byte
		switch c.rng.IntN(8) {
		case 0:
			txn.Delete(keys[i])
		case 1:
			value, _ = json.Marshal(q.drawFields(c.rng, s, true))
			txn.Patch(keys[i], json.RawMessage(value))
		default:
			value = q.drawValue(c.rng, s)
			txn.Put(keys[i], value)
		}
		changes = append(changes, changeTo(keys[i], value))
	}
	q.write(c, s, "transaction on records", func() error {
		_, err := c.Transact(ctx, txn)
		return err
	}, changes...)
}
