package api

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// PathList is GET /v1/kv with a filter. A POST of a ListRequest to it returns a ListPage, or a stream if the request accepts TypeNDJSON.
const PathList = "/v1/list"

// ListRequest is the body of POST /v1/list. Its members are the query parameters of a listing, and the filter. That is no parameter,
// because URLs reach logs.
type ListRequest struct {
	// These may contain any bytes. In JSON they have _b64 forms.
	Prefix, Start, End, Delimiter string

	Reverse     bool
	KeysOnly    bool
	Consistency Consistency // Linearizable, which is the default, or Snapshot
	// Limit is the maximum number of items, up to MaxListLimit. 0 means DefaultListLimit, or for a stream no limit.
	Limit int
	// Cursor is the NextCursor of the previous page. It needs the same Where again.
	Cursor string
	// Timeout is from MinTimeout to MaxTimeout. 0 means the node's default. In JSON it is a duration such as "2s".
	Timeout time.Duration

	// Where excludes a Delimiter. With it, a page may be short or empty.
	Where     []Filter
	OnMisfits OnMisfits
}

// MarshalJSON implements json.Marshaler.
func (r ListRequest) MarshalJSON() ([]byte, error) {
	members := keyRangeMembers(r.Prefix, r.Start, r.End)
	members.addKey("delimiter", r.Delimiter)
	members.add("reverse", true, r.Reverse)
	members.add("keys_only", true, r.KeysOnly)
	members.add("consistency", r.Consistency, r.Consistency != "")
	members.add("limit", r.Limit, r.Limit != 0)
	members.add("cursor", r.Cursor, r.Cursor != "")
	members.add("timeout", r.Timeout.String(), r.Timeout != 0)
	members.add("where", r.Where, len(r.Where) > 0)
	members.add("on_misfits", r.OnMisfits, r.OnMisfits != "")
	return json.Marshal(members)
}

// requestMembers is a JSON object whose members depend on their values.
type requestMembers map[string]any

func keyRangeMembers(prefix, start, end string) requestMembers {
	members := requestMembers{}
	members.addKey("prefix", prefix)
	members.addKey("start", start)
	members.addKey("end", end)
	return members
}

func (m requestMembers) add(name string, value any, present bool) {
	if present {
		m[name] = value
	}
}

// addKey adds a key unless it is empty.
func (m requestMembers) addKey(name, key string) {
	if utf8.ValidString(key) {
		m.add(name, key, key != "")
	} else {
		m[name+"_b64"] = base64.StdEncoding.EncodeToString([]byte(key))
	}
}

var listMembers = [...]string{
	"prefix", "prefix_b64", "start", "start_b64", "end", "end_b64", "delimiter", "delimiter_b64", "reverse", "keys_only", "consistency",
	"limit", "cursor", "timeout", "where", "on_misfits",
}

// DecodeList decodes the body of POST /v1/list as strictly as DecodeTxn. The result shares memory with body. Errors: *InvalidError,
// *LimitError.
func DecodeList(body []byte) (ListRequest, error) {
	var r ListRequest
	d := newDecoder(body)
	err := d.request(listMembers[:], func(name string) error { return d.listMember(name, &r) }, func(seen strictjson.Members) error {
		return cmp.Or(d.checkKeyRange(seen), d.exclude(seen, "delimiter_b64", "delimiter"))
	})
	return r, err
}

func (d *decoder) listMember(name string, r *ListRequest) (err error) {
	switch name {
	case "prefix", "prefix_b64":
		r.Prefix, err = d.keyText()
	case "start", "start_b64":
		r.Start, err = d.keyText()
	case "end", "end_b64":
		r.End, err = d.keyText()
	case "delimiter", "delimiter_b64":
		r.Delimiter, err = d.keyText()
	case "reverse":
		r.Reverse, err = d.Bool()
	case "keys_only":
		r.KeysOnly, err = d.Bool()
	case "consistency":
		r.Consistency, err = either(d, Linearizable, Snapshot)
	case "limit":
		r.Limit, err = integer[int](d, 1, MaxListLimit)
	case "cursor":
		r.Cursor, err = d.wholeText()
	case "timeout":
		r.Timeout, err = d.timeout()
	case "where":
		r.Where, err = d.where()
	case "on_misfits":
		r.OnMisfits, err = d.onMisfits()
	}
	return err
}

// keyText parses a key, a prefix or a bound. It may be empty.
func (d *decoder) keyText() (string, error) {
	key, err := d.binary(MaxKeyBytes)
	return string(key), err
}

// checkKeyRange checks that a prefix and its bounds each come in only one form.
func (d *decoder) checkKeyRange(seen strictjson.Members) error {
	return cmp.Or(d.exclude(seen, "prefix_b64", "prefix"), d.exclude(seen, "start_b64", "start"), d.exclude(seen, "end_b64", "end"))
}
