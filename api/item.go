package api

import (
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// Item is a key in a listing. In JSON it has key or key_b64, value or value_b64 (omitted if Value is nil), version,
// ttl_ms if the key expires, and content_type or content_type_b64: in streams if one is stored, in pages if the key is protected.
type Item struct {
	Key     []byte
	Value   []byte // nil if only keys were requested
	Version Version
	TTL     time.Duration // remaining, 0 if the key does not expire; in JSON at least 1 ms
	Size    *int          // length of the value if only keys were requested; nil if it is not known

	// ContentType is the stored media type. "" stands for TypeOctetStream, and for an unknown one: pages have it only for protected keys.
	ContentType string
}

// AppendJSON appends the item as a JSON object.
func (it *Item) AppendJSON(dst []byte) []byte { return append(it.AppendMembers(append(dst, '{')), '}') }

// AppendKeyMember appends the JSON member key, or key_b64 if the key is not UTF-8.
func (it *Item) AppendKeyMember(dst []byte) []byte { return appendText(dst, "key", it.Key) }

// AppendMembers is AppendJSON without the braces, for an object that has further members.
func (it *Item) AppendMembers(dst []byte) []byte {
	dst = it.AppendKeyMember(dst)
	if it.Value != nil {
		dst = append(dst, ',')
		dst = appendText(dst, "value", it.Value)
	}
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendUint(dst, uint64(it.Version), 10)
	if it.TTL > 0 {
		dst = append(dst, `,"ttl_ms":`...)
		dst = strconv.AppendInt(dst, TTLMillis(it.TTL), 10)
	}
	if it.Size != nil {
		dst = strconv.AppendInt(append(dst, `,"size":`...), int64(*it.Size), 10)
	}
	if it.ContentType != "" {
		dst = appendText(append(dst, ','), "content_type", []byte(it.ContentType))
	}
	return dst
}

// TTLMillis returns a remaining TTL in whole milliseconds, at least 1.
func TTLMillis(ttl time.Duration) int64 { return max(1, ttl.Milliseconds()) }

// MarshalJSON implements json.Marshaler.
func (it Item) MarshalJSON() ([]byte, error) { return it.AppendJSON(nil), nil }

// wireItem is the JSON form of Item.
type wireItem struct {
	Key      *string `json:"key"`
	KeyB64   *string `json:"key_b64"`
	Value    *string `json:"value"`
	ValueB64 *string `json:"value_b64"`
	Version  Version `json:"version"`
	TTLMs    int64   `json:"ttl_ms"`
	Size     *int    `json:"size"`

	ContentType    *string `json:"content_type"`
	ContentTypeB64 *string `json:"content_type_b64"`
}

// item validates w and converts it. Errors: *InvalidError.
func (w *wireItem) item() (Item, error) {
	var t texts
	it := Item{Key: t.decode("key", w.Key, w.KeyB64), Version: w.Version, TTL: time.Duration(w.TTLMs) * time.Millisecond, Size: w.Size}
	if t.err == nil && len(it.Key) == 0 {
		return Item{}, &InvalidError{Where: "key", Detail: "is missing or empty"}
	}
	it.Value = t.decode("value", w.Value, w.ValueB64)
	it.ContentType = string(t.decode("content_type", w.ContentType, w.ContentTypeB64))
	return it, t.err
}

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members, so that old clients can read the responses
// of newer nodes.
func (it *Item) UnmarshalJSON(b []byte) error {
	var w wireItem
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	item, err := w.item()
	*it = item
	return err
}

// ListPage is the body of GET /v1/kv.
type ListPage struct {
	Items      []Item `json:"items"`                 // ordered by key, bytewise
	NextCursor string `json:"next_cursor,omitempty"` // "" on the last page
	// Prefixes are the beginnings of the keys that contain the delimiter of the request, up to and with it, in the order of the listing.
	// PrefixesB64 are those that are not valid UTF-8, in base64.
	Prefixes    []string `json:"prefixes,omitempty"`
	PrefixesB64 []string `json:"prefixes_b64,omitempty"`
	// Misfits are the misfits of this page's range that might match the filter. The items lack them.
	Misfits Misfits `json:"misfits,omitzero"`
}

// StreamEnd is the last line of a streamed listing. A stream without it is incomplete.
type StreamEnd struct {
	End   bool `json:"end"` // always true
	Count int  `json:"count"`
	// Misfits are the misfits that might match the filter. The stream lacks them.
	Misfits Misfits `json:"misfits,omitzero"`
}

// StreamLine is a line of a streamed listing: an item, or the end.
type StreamLine struct {
	Item Item
	End  *StreamEnd // not nil on the last line, which has no Item
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *StreamLine) UnmarshalJSON(b []byte) error {
	var w struct {
		wireItem
		StreamEnd
	}
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	if w.End {
		*l = StreamLine{End: new(w.StreamEnd)}
		return nil
	}
	item, err := w.item()
	*l = StreamLine{Item: item}
	return err
}

var exportMembers = [...]string{
	"key", "key_b64", "value", "value_b64", "version", "ttl_ms", "ttl", "content_type", "content_type_b64", "end", "count",
}

// DecodeExport decodes a line of a streamed listing that is to be written again. It is as strict as DecodeTxn, so that nothing in the line
// is lost silently: UnmarshalJSON of StreamLine ignores what it does not know. People write such lines too, so the version may be missing,
// and ttl may stand in place of ttl_ms: a duration such as 30s. The result may share memory with line.
//
// Errors: *InvalidError and *LimitError with a JSON pointer such as "/value".
func DecodeExport(line []byte) (StreamLine, error) {
	var (
		l   StreamLine
		end StreamEnd
	)
	d := newDecoder(line)
	err := d.request(exportMembers[:], func(name string) error { return d.exported(name, &l.Item, &end) }, func(seen strictjson.Members) error {
		if seen.Has("end") {
			l.End = &end
			return nil
		}
		return cmp.Or(d.exactlyOne(seen, "key", "key_b64"), d.exactlyOne(seen, "value", "value_b64"),
			d.exclude(seen, "content_type_b64", "content_type"), d.exclude(seen, "ttl", "ttl_ms"))
	})
	return l, err
}

// exported parses a member of a line of an export.
func (d *decoder) exported(name string, it *Item, end *StreamEnd) (err error) {
	switch name {
	case "key", "key_b64":
		it.Key, err = d.key()
	case "value", "value_b64":
		it.Value, err = d.value()
	case "version":
		it.Version, err = integer[Version](d, 0, math.MaxInt64)
	case "ttl_ms":
		var ms int64
		ms, err = integer[int64](d, 1, MaxTTL.Milliseconds())
		it.TTL = time.Duration(ms) * time.Millisecond
	case "ttl":
		it.TTL, err = d.ttl()
	case "content_type", "content_type_b64":
		it.ContentType, err = d.contentType()
	case "end":
		end.End, err = d.Bool()
	case "count":
		end.Count, err = integer[int](d, 0, math.MaxInt64)
	}
	return err
}
