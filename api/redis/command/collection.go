package command

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// The content types of collections. Every other value is a string.
const (
	hashType      = keyformat.RedisHash
	setType       = keyformat.RedisSet
	sortedSetType = keyformat.RedisSortedSet
)

const stringName = "string"

// typeName returns what TYPE answers for a content type.
func typeName(contentType string) string {
	switch contentType {
	case hashType:
		return "hash"
	case setType:
		return "set"
	case sortedSetType:
		return "zset"
	}
	return stringName
}

// collection is a hash, a set or a sorted set, in the netstrings of package keyformat.
// A parsed form would take many times the memory, so commands search these bytes and keep their changes aside.
// It is a keyspace.Draft.
type collection struct {
	contentType string
	data        []byte
	starts      []uint32 // of some elements in data: see index
	merged      bool     // data is no longer the value that was read, whose memory is counted elsewhere

	edits      map[string]edit // by name; not yet in data
	editMemory int

	length, size int // the elements and their encoded bytes, with the edits
}

// edit is the new state of an element.
type edit struct {
	value  []byte
	exists bool
}

const (
	editOverhead = 96      // bytes of an entry of edits
	indexGap     = 256     // bytes: see collection.index
	mergeSlack   = 4 << 10 // see collection.set
)

// element is a field with its value, or a member with its score if it has one.
type element struct{ name, value []byte }

// onCollection returns a command that runs on the collection at its key, which is empty if the key is absent.
func onCollection(contentType string, run func(*keyspace.View, *collection, Args) resp.Value) func(*keyspace.View, Args) resp.Value {
	return func(v *keyspace.View, args Args) resp.Value {
		c := collectionAt(v, args[1], contentType)
		if c == nil {
			return errWrongType
		}
		return run(v, c, args)
	}
}

// collectionAt returns nil if a key has another type, or is malformed.
func collectionAt(v *keyspace.View, key []byte, contentType string) *collection {
	c, ok := v.Draft(key, func(it keyspace.Item) keyspace.Draft {
		c := &collection{contentType: contentType}
		if it.Exists && (it.ContentType != contentType || !c.parse(it.Value)) {
			return nil
		}
		return c
	}).(*collection)
	if !ok || c.contentType != contentType {
		return nil
	}
	return c
}

func (c *collection) hasValues() bool { return c.contentType != setType }

// parse reports whether data is well-formed. An empty collection is not: its key is deleted.
func (c *collection) parse(data []byte) bool {
	c.data = data
	c.size = len(data)
	for last := []byte(nil); len(data) > 0; c.length++ {
		e, rest, ok := c.cut(data)
		if ok && c.contentType == sortedSetType {
			_, ok = parseScore(e.value)
		}
		if !ok || c.length > 0 && bytes.Compare(last, e.name) >= 0 {
			return false
		}
		c.index(c.size - len(data))
		last, data = e.name, rest
	}
	return c.length > 0
}

// index notes where an element begins, unless one shortly before it is noted. So starts takes little memory beside small elements too.
func (c *collection) index(start int) {
	if start == 0 || start-int(c.starts[len(c.starts)-1]) >= indexGap {
		c.starts = append(c.starts, uint32(start))
	}
}

func (c *collection) cut(data []byte) (e element, rest []byte, ok bool) {
	if e.name, rest, ok = cutNetstring(data); ok && c.hasValues() {
		e.value, rest, ok = cutNetstring(rest)
	}
	return e, rest, ok
}

func cutNetstring(data []byte) (text, rest []byte, ok bool) {
	n, i := 0, 0
	for ; i < len(data) && '0' <= data[i] && data[i] <= '9' && n <= len(data); i++ {
		n = n*10 + int(data[i]-'0')
	}
	end := i + 1 + n
	if i == 0 || i > 1 && data[0] == '0' || end >= len(data) || data[i] != ':' || data[end] != ',' {
		return nil, nil, false
	}
	return data[i+1 : end : end], data[end+1:], true
}

// add appends an element to data.
func (c *collection) add(e element) {
	c.index(len(c.data))
	c.data = keyformat.AppendNetstring(c.data, e.name)
	if c.hasValues() {
		c.data = keyformat.AppendNetstring(c.data, e.value)
	}
}

func (c *collection) sizeOf(e element) int {
	if c.hasValues() {
		return netstringSize(e.name) + netstringSize(e.value)
	}
	return netstringSize(e.name)
}

func netstringSize(text []byte) int { return len(strconv.Itoa(len(text))) + len(text) + len(":,") }

func (c *collection) all() iter.Seq[element] { return c.elements(c.Encode()) }

func (c *collection) elements(data []byte) iter.Seq[element] {
	return func(yield func(element) bool) {
		for e, rest, ok := c.cut(data); ok && yield(e); e, rest, ok = c.cut(rest) {
		}
	}
}

func (c *collection) at(start uint32) element {
	e, _, _ := c.cut(c.data[start:])
	return e
}

func (c *collection) find(name []byte) (value []byte, found bool) {
	if e, ok := c.edits[string(name)]; ok {
		return e.value, e.exists
	}
	i, _ := slices.BinarySearchFunc(c.starts, name, func(start uint32, name []byte) int { return bytes.Compare(c.at(start).name, name) })
	if len(c.starts) == 0 {
		return nil, false
	}
	for e := range c.elements(c.data[c.starts[max(i-1, 0)]:]) {
		switch bytes.Compare(e.name, name) {
		case 0:
			return e.value, true
		case 1:
			return nil, false
		}
	}
	return nil, false
}

// set adds, replaces or removes an element. It merges the edits once they and data take twice the size of the value. That bounds the
// memory, and the edits since the last merge are in proportion to its cost.
func (c *collection) set(name []byte, e edit) {
	old, existed := c.find(name)
	if existed == e.exists && bytes.Equal(old, e.value) {
		return
	}
	if existed {
		c.length--
		c.size -= c.sizeOf(element{name, old})
	}
	if e.exists {
		c.length++
		c.size += c.sizeOf(element{name, e.value})
	}
	if c.edits == nil {
		c.edits = make(map[string]edit)
	}
	c.edits[string(name)] = e
	c.editMemory += editOverhead + len(name) + cap(e.value)
	if len(c.data)+c.editMemory > 2*c.size+mergeSlack {
		c.merge()
	}
}

// merge replaces data by a copy that has the edits.
func (c *collection) merge() {
	old := *c
	*c = collection{
		contentType: old.contentType, length: old.length, size: old.size, merged: true,
		data: make([]byte, 0, old.size),
	}
	next, rest, more := c.cut(old.data)
	for _, name := range slices.Sorted(maps.Keys(old.edits)) {
		for ; more && string(next.name) <= name; next, rest, more = c.cut(rest) {
			if string(next.name) != name {
				c.add(next)
			}
		}
		if e := old.edits[name]; e.exists {
			c.add(element{[]byte(name), e.value})
		}
	}
	for ; more; next, rest, more = c.cut(rest) {
		c.add(next)
	}
}

func (c *collection) Size() int { return c.size }

// Memory includes the copy that a merge of the edits needs, since a command that only reads can cause one.
func (c *collection) Memory() int {
	n := 4*cap(c.starts) + c.editMemory
	if c.merged || len(c.edits) > 0 {
		n += len(c.data)
	}
	return n
}

func (c *collection) Encode() []byte {
	if len(c.edits) > 0 {
		c.merge()
	}
	return c.data
}

// Clone shares data and starts, which a merge replaces and never changes.
func (c *collection) Clone() keyspace.Draft {
	clone := *c
	clone.edits = maps.Clone(c.edits)
	return &clone
}

func (c *collection) store(v *keyspace.View, key []byte) {
	if c.length == 0 {
		v.Delete(key)
	} else {
		v.PutDraft(key, c, c.contentType)
	}
}

// count is HLEN, SCARD and ZCARD.
func count(_ *keyspace.View, c *collection, _ Args) resp.Value { return resp.Integer(int64(c.length)) }

// contains is HEXISTS and SISMEMBER.
func contains(_ *keyspace.View, c *collection, args Args) resp.Value {
	_, found := c.find(args[2])
	return resp.Bool(found)
}

// remove is HDEL, SREM and ZREM.
func remove(v *keyspace.View, c *collection, args Args) resp.Value {
	return setExistence(v, c, args, false)
}

// setExistence adds or removes the elements that a command names. The reply is how many have changed.
func setExistence(v *keyspace.View, c *collection, args Args, exists bool) resp.Value {
	if !v.Reserve(len(args)) {
		return null
	}
	before := c.length
	for _, name := range args[2:] {
		c.set(name, edit{exists: exists})
	}
	if c.length != before {
		c.store(v, args[1])
	}
	return resp.Integer(int64(max(c.length-before, before-c.length)))
}
