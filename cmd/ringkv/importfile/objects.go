package importfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// objects converts JSON objects with a key and a value to rows. An export ends with an object that has the number of its items; exports may
// follow each other.
type objects struct {
	*Reader
	yield func(Row) bool

	count    int  // of items since the last end
	exported bool // one of them has a version

	encoded, padded, readable bool // some value is base64; with padding; some value is no base64
}

// add yields the row of an object. It returns false to stop.
func (o *objects) add(line int, object []byte) bool {
	l, err := o.decode(line, object)
	if invalid := (*api.InvalidError)(nil); errors.As(err, &invalid) && invalid.Where == "body" {
		invalid.Where = "the object"
	}
	it := &l.Item
	switch {
	case err != nil:
	case l.End != nil && (it.Key != nil || it.Value != nil):
		err = errors.New(`an object with a key or a value cannot have "end": remove that member`)
	case l.End != nil:
		count := o.count
		o.count, o.exported = 0, false
		return count == l.End.Count ||
			o.yield(Row{Line: line, Err: fmt.Errorf("the export had %d keys, but the file has %d: lines are missing or were added", l.End.Count, count)})
	default:
		o.exported = o.exported || it.Version != 0
		o.checkBase64(it)
	}
	o.count++
	item := client.Item{Key: string(it.Key), Value: it.Value, Version: it.Version, TTL: it.TTL, ContentType: it.ContentType}
	return o.yield(Row{line, item, err})
}

// decode parses a line of an export, or an object of another program.
func (o *objects) decode(line int, object jsontext.Value) (api.StreamLine, error) {
	l, err := api.DecodeExport(object)
	isEnd := l.End != nil && l.Item.Key == nil && l.Item.Value == nil
	if err == nil && (isEnd || !o.renames() && !bytes.Contains(object, []byte(`"count"`))) { // count belongs to the end
		return l, nil
	}
	if err := object.Compact(); err != nil {
		return l, malformedValue(object, err)
	}
	object, err = o.strict(line, object)
	if err != nil {
		return l, err
	}
	return api.DecodeExport(object)
}

const entriesAdvice = `want objects such as {"key":"a","value":"1"}, which "jq to_entries" makes of {"a":"1"}`

// strict rewrites an object of another program for api.DecodeExport: names in lower case, keys and values as strings, and no members
// that have no meaning here.
func (o *objects) strict(line int, object []byte) ([]byte, error) {
	members, err := membersOf(object)
	if err != nil {
		return nil, err
	}
	w := o.wanted()
	has := func(name string) bool {
		return slices.ContainsFunc(members, func(m member) bool { return w.meaning(m.name) == name })
	}
	isEnd := has("end") && !o.renames()
	if !has("key") && !has("key_b64") && !isEnd {
		return nil, fmt.Errorf("the object has no %s: %s; --key-column names another member. %s", w.keyName, entriesAdvice, wholeAdvice)
	}
	if o.renames() && !has("value") && !has("value_b64") {
		return nil, fmt.Errorf("the object has no %s: name another member with --value-column. %s", w.valueName, wholeAdvice)
	}
	if err := checkRedisObject(members, w); err != nil {
		return nil, err
	}
	var kept []string
	for _, m := range members {
		name := w.meaning(m.name)
		switch name {
		case "flags", "lockindex", "createindex", "modifyindex", "create_revision", "mod_revision":
			if o.renames() {
				o.noteMember(m.name)
				continue
			}
			return nil, fmt.Errorf("%q is a member of Consul or etcd, whose values are base64: import their output as it is, or remove the member", m.name)
		case "key", "value":
			if m.value[0] != '"' && m.value[0] != 'n' {
				o.noteLine(line, "the "+name+" is no string: its JSON is imported as text")
				m.value = quoted(m.value)
			}
		case "ttl":
			if m.value, err = o.strictTTL(line, m.value); err != nil {
				return nil, err
			}
		case "contenttype", "content-type":
			name = "content_type"
		case "key_b64", "value_b64", "ttl_ms", "content_type", "content_type_b64":
		case "version", "end":
			if o.renames() { // an export has no other names for the key and the value
				o.noteMember(m.name)
				continue
			}
		case "count":
			if !isEnd {
				o.noteMember(m.name)
				continue
			}
		default:
			o.noteMember(m.name)
			continue
		}
		if isEmpty := string(m.value) == `""`; !isEmpty || name != "ttl" && name != "content_type" { // as an empty cell of a table
			kept = append(kept, `"`+name+`":`+string(m.value))
		}
	}
	return []byte("{" + strings.Join(kept, ",") + "}"), nil
}

// strictTTL rewrites a string or a number as a duration of Go, and -1 as "". It leaves null and "" as they are.
func (o *objects) strictTTL(line int, value []byte) ([]byte, error) {
	var text string
	if json.Unmarshal(value, &text) != nil {
		text = string(value)
	}
	ttl, err := o.parseTTL(line, text)
	if isNever(text) {
		return []byte(`""`), nil
	}
	if ttl == 0 {
		return value, err
	}
	return []byte(`"` + ttl.String() + `"`), nil
}

// quoted returns a string with the text of a valid JSON value, without white space. Numbers keep their digits.
func quoted(value []byte) []byte {
	var text bytes.Buffer
	_ = json.Compact(&text, value)
	return []byte(`"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text.String()) + `"`)
}

func (o *objects) checkBase64(it *api.Item) {
	if o.readable {
		return
	}
	_, err := base64.StdEncoding.AppendDecode(nil, it.Value)
	o.readable, o.encoded = it.Version != 0 || err != nil, o.encoded || len(it.Value) > 0
	o.padded = o.padded || bytes.HasSuffix(it.Value, []byte("="))
}

// allBase64 reports whether the objects may be those of Consul without their flags.
func (o *objects) allBase64() bool { return o.encoded && !o.readable && !o.renames() }

// noteBase64 warns of JSON lines that were made of an export of Consul.
func (o *objects) noteBase64() {
	if o.padded && o.allBase64() {
		o.note(`all values look like base64, and are imported as they are: to decode them, call them "value_b64"`)
	}
}
