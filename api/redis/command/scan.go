package command

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

const (
	defaultScanCount = 10
	// maxMatchSteps limits the length of a pattern times that of one field or member, since nothing interrupts a match.
	maxMatchSteps = 1 << 26
)

// ErrCursor is the reply to a cursor that is no number.
var ErrCursor = resp.Error("ERR invalid cursor") //nolint:gochecknoglobals // constant

// ScanOptions are the options of SCAN, HSCAN and SSCAN.
type ScanOptions struct {
	Match []byte
	Count int
	// HasType reports whether a content type is of the type that the option TYPE names. It is nil without that.
	HasType func(contentType string) bool
}

// ParseScanOptions parses what follows the cursor. The reply is an error if that is invalid.
func ParseScanOptions(options Args) (ScanOptions, resp.Value) {
	o := ScanOptions{Match: []byte(keyspace.MatchAll), Count: defaultScanCount}
	for option := range slices.Chunk(options, 2) {
		switch {
		case len(option) < 2:
			return o, ErrSyntax
		case resp.Is(option[0], "match"):
			o.Match = option[1]
		case resp.Is(option[0], "count"):
			n, ok := resp.ParseInt(option[1])
			if !ok {
				return o, ErrInteger
			}
			if n < 1 {
				return o, ErrSyntax
			}
			o.Count = int(min(n, api.MaxListLimit))
		case resp.Is(option[0], "type"):
			o.HasType = func(contentType string) bool { return resp.Is(option[1], typeName(contentType)) }
		default:
			return o, ErrSyntax
		}
	}
	return o, OK
}

// scanning returns HSCAN or SSCAN. They answer in one page, whatever the cursor.
func scanning(contentType string) func(*keyspace.View, Args) resp.Value {
	return func(v *keyspace.View, args Args) resp.Value {
		if _, err := strconv.ParseUint(string(args[2]), 10, 64); err != nil {
			return ErrCursor
		}
		return onCollection(contentType, scanElements)(v, args)
	}
}

// scanElements returns copies, as hget does.
func scanElements(v *keyspace.View, c *collection, args Args) resp.Value {
	o, reply := ParseScanOptions(args[3:])
	switch {
	case c.length == 0: // Redis ignores the options then
	case o.HasType != nil:
		return ErrSyntax
	case reply.IsError():
		return reply
	}
	pattern, err := keyspace.NewPattern(o.Match)
	v.Fail(err)
	v.Reserve(2 * c.length)
	var page []resp.Value
	for e := range c.all() {
		if len(e.name) > maxMatchSteps/max(len(pattern), 1) {
			v.Fail(keyspace.Refusal("the pattern is too long for a field or member of %d bytes: use a shorter one", len(e.name)))
		}
		if !v.Running() {
			return null
		}
		if !pattern.Match(e.name) {
			continue
		}
		page = append(page, resp.Bulk(bytes.Clone(e.name)))
		if c.hasValues() {
			page = append(page, resp.Bulk(bytes.Clone(e.value)))
		}
	}
	return resp.Array(resp.BulkString("0"), resp.Array(page...))
}
