package command

import (
	"bytes"
	"iter"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
)

// The content types of hashes and sets. Every other value is a string.
const (
	hashType = "application/vnd.ringkv.hash"
	setType  = "application/vnd.ringkv.set"
)

// collection is a hash or a set as it is stored: netstrings in the order of the names, such as "3:age,1:7,4:name,3:Ann,". In a hash a
// value follows each name. Commands work on these bytes, since a parsed form would take many times their memory.
type collection struct {
	contentType string
	data        []byte
	length      int // number of elements
}

// element is a field with its value, or a member.
type element struct{ name, value []byte }

// onCollection returns a command that runs on the collection at its key, which is empty if the key is absent.
func onCollection(contentType string, run func(*keyspace.View, collection, Args) resp.Value) func(*keyspace.View, Args) resp.Value {
	return func(v *keyspace.View, args Args) resp.Value {
		it, c := v.Get(args[1]), collection{contentType: contentType}
		if it.Exists && (it.ContentType != contentType || !c.parse(it.Value)) {
			return errWrongType
		}
		return run(v, c, args)
	}
}

// parse reports whether data is well-formed. An empty collection is not: its key is deleted.
func (c *collection) parse(data []byte) bool {
	c.data = data
	for last := []byte(nil); len(data) > 0; c.length++ {
		e, rest, ok := c.cut(data)
		if !ok || c.length > 0 && bytes.Compare(last, e.name) >= 0 {
			return false
		}
		last, data = e.name, rest
	}
	return c.length > 0
}

func (c *collection) cut(data []byte) (e element, rest []byte, ok bool) {
	if e.name, rest, ok = cutNetstring(data); ok && c.contentType == hashType {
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

func (c *collection) appendElement(dst []byte, e element) []byte {
	if dst = appendNetstring(dst, e.name); c.contentType == hashType {
		dst = appendNetstring(dst, e.value)
	}
	return dst
}

func appendNetstring(dst, text []byte) []byte {
	dst = append(strconv.AppendInt(dst, int64(len(text)), 10), ':')
	return append(append(dst, text...), ',')
}

func (c *collection) all() iter.Seq[element] {
	return func(yield func(element) bool) {
		for e, rest, ok := c.cut(c.data); ok && yield(e); e, rest, ok = c.cut(rest) {
		}
	}
}

func (c *collection) find(name []byte) (value []byte, found bool) {
	for e := range c.all() {
		if order := bytes.Compare(e.name, name); order >= 0 {
			return e.value, order == 0
		}
	}
	return nil, false
}

// with returns c with more elements, which it sorts. Of those with the same name, the last one counts.
func (c *collection) with(more []element) collection {
	slices.SortStableFunc(more, func(a, b element) int { return bytes.Compare(a.name, b.name) })
	merged := collection{contentType: c.contentType, data: make([]byte, 0, len(c.data)+64)}
	addFirst := func() {
		if len(more) == 1 || !bytes.Equal(more[0].name, more[1].name) {
			merged.add(more[0])
		}
		more = more[1:]
	}
	for e := range c.all() {
		for len(more) > 0 && bytes.Compare(more[0].name, e.name) < 0 {
			addFirst()
		}
		if len(more) == 0 || !bytes.Equal(more[0].name, e.name) {
			merged.add(e)
		}
	}
	for len(more) > 0 {
		addFirst()
	}
	return merged
}

func (c *collection) add(e element) { c.data, c.length = c.appendElement(c.data, e), c.length+1 }

func (c *collection) store(v *keyspace.View, key []byte) {
	if c.length == 0 {
		v.Delete(key)
	} else {
		v.Put(key, c.data, c.contentType, keyspace.KeepTTL)
	}
}

// count is HLEN and SCARD.
func count(_ *keyspace.View, c collection, _ Args) resp.Value { return resp.Integer(int64(c.length)) }

// contains is HEXISTS and SISMEMBER.
func contains(_ *keyspace.View, c collection, args Args) resp.Value {
	_, found := c.find(args[2])
	return resp.Bool(found)
}

// remove is HDEL and SREM.
func remove(v *keyspace.View, c collection, args Args) resp.Value {
	if !v.Reserve(len(args)) {
		return null
	}
	names := slices.SortedFunc(slices.Values(args[2:]), bytes.Compare)
	rest := collection{contentType: c.contentType, data: make([]byte, 0, len(c.data))}
	for e := range c.all() {
		if _, found := slices.BinarySearchFunc(names, e.name, bytes.Compare); !found {
			rest.add(e)
		}
	}
	if rest.length < c.length {
		rest.store(v, args[1])
	}
	return resp.Integer(int64(c.length - rest.length))
}
