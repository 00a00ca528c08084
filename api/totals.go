package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// PathTotals counts and sums records. A POST of a TotalsRequest to it returns Totals.
const PathTotals = "/v1/totals"

// The limits of totals.
const (
	MaxGroupBy = 4 // fields in TotalsRequest.GroupBy
	MaxOf      = 8 // fields in TotalsRequest.Of
)

// TotalsRequest is the body of POST /v1/totals. It selects keys or a range of an index. The zero value counts all keys.
type TotalsRequest struct {
	// Prefix, StartKey and EndKey select keys, as in a listing. They may contain any bytes, and exclude Index. In JSON they are prefix,
	// start and end, or their _b64 forms.
	Prefix, StartKey, EndKey string

	// Index, Equal, Start and End select a range of an index, as in an IndexQuery.
	Index      string
	Equal      []json.RawMessage
	Start, End json.RawMessage

	Where     []Filter
	OnMisfits OnMisfits
	// GroupBy has the fields whose values form the groups. Their default type is text.
	GroupBy []IndexField
	// Of has the fields to total. Their default type is number.
	Of []IndexField
	// Timeout is from MinTimeout to MaxTimeout. 0 means MaxTimeout. In JSON it is a duration such as "2s".
	Timeout time.Duration
}

// MarshalJSON implements json.Marshaler.
func (r TotalsRequest) MarshalJSON() ([]byte, error) {
	members := keyRangeMembers(r.Prefix, r.StartKey, r.EndKey)
	members.add("index", r.Index, r.Index != "")
	members.add("equal", r.Equal, len(r.Equal) > 0)
	members.add("start", r.Start, r.Start != nil)
	members.add("end", r.End, r.End != nil)
	members.add("where", r.Where, len(r.Where) > 0)
	members.add("on_misfits", r.OnMisfits, r.OnMisfits != "")
	members.add("group_by", r.GroupBy, len(r.GroupBy) > 0)
	members.add("of", r.Of, len(r.Of) > 0)
	members.add("timeout", r.Timeout.String(), r.Timeout != 0)
	return json.Marshal(members)
}

var totalsMembers = [...]string{
	"prefix", "prefix_b64", "start", "start_b64", "end", "end_b64", "index", "equal", "where", "on_misfits", "group_by", "of", "timeout",
}

// DecodeTotals decodes the body of POST /v1/totals as strictly as DecodeTxn. It does not check the fields, or compare values with their
// types. The result shares memory with body. Errors: *InvalidError, *LimitError.
func DecodeTotals(body []byte) (TotalsRequest, error) {
	var r TotalsRequest
	d := newDecoder(body)
	member := func(name string) error { return d.totalsMember(name, &r) }
	err := d.request(totalsMembers[:], member, func(seen strictjson.Members) error { return d.checkTotals(&r, seen) })
	return r, err
}

func (d *decoder) totalsMember(name string, r *TotalsRequest) (err error) {
	switch name {
	case "prefix", "prefix_b64":
		r.Prefix, err = d.keyText()
	case "start_b64":
		r.StartKey, err = d.keyText()
	case "end_b64":
		r.EndKey, err = d.keyText()
	case "start": // a key or a value, depending on a member that may come later
		r.Start, err = d.operand()
	case "end":
		r.End, err = d.operand()
	case "index":
		r.Index, err = d.wholeText()
	case "equal":
		r.Equal, err = d.equal()
	case "where":
		r.Where, err = d.where()
	case "on_misfits":
		r.OnMisfits, err = d.onMisfits()
	case "group_by":
		r.GroupBy, err = d.totalsFields(MaxGroupBy, "store a field that joins several")
	case "of":
		r.Of, err = d.totalsFields(MaxOf, "ask for the others in a second total")
	case "timeout":
		r.Timeout, err = d.timeout()
	}
	return err
}

func (d *decoder) totalsFields(limit int, remedy string) (fields []IndexField, _ error) {
	name := d.Member()
	err := d.Array(func(i int) error {
		if i >= limit {
			return d.ErrorAt(fmt.Sprintf("is one field too many: %s has at most %d; %s", name, limit, remedy))
		}
		f, err := d.indexField(indexFieldMembers[:2])
		fields = append(fields, f)
		return cmp.Or(err, d.checkShortForm(f.Field, f.Type))
	})
	return fields, err
}

func (d *decoder) checkTotals(r *TotalsRequest, seen strictjson.Members) error {
	switch {
	case seen.Has("index") && r.Index == "":
		return d.ErrorAt("is empty: give the name of an index, or leave it out to select keys", "index")
	case seen.Has("index"):
		return d.exclude(seen, "index", "prefix", "prefix_b64", "start_b64", "end_b64")
	case seen.Has("equal"):
		return d.ErrorAt("needs an index; to select the records of a prefix by a field, use where", "equal")
	}
	return cmp.Or(d.checkKeyRange(seen), d.keyBound("start", &r.Start, &r.StartKey), d.keyBound("end", &r.End, &r.EndKey))
}

// keyBound turns the value of a bound into a key, if there is one.
func (d *decoder) keyBound(name string, value *json.RawMessage, key *string) error {
	if *value == nil {
		return nil
	}
	text, err := strictjson.New(*value).Text()
	if err != nil {
		return d.ErrorAt("must be a key, as a string; to bound a field, use where or an index", name)
	}
	if text.Len() > MaxKeyBytes {
		return &LimitError{What: "/" + name, Limit: MaxKeyBytes, Actual: int64(text.Len())}
	}
	*key = string(text.Bytes())
	*value = nil
	return nil
}

// Totals is the result of a TotalsRequest. All of it is true at one point in time during the request.
type Totals struct {
	// Groups sort by their values, as in an index. Without GroupBy there is exactly one, even if it is empty.
	Groups []TotalsGroup `json:"groups"`
	// Scanned is the number of records in the selected range, before the filters.
	Scanned int64 `json:"scanned"`
	// Misfits is set only with MisfitsReport.
	Misfits Misfits `json:"misfits,omitzero"`

	// Prefix is that of the index, if the request has one. PrefixB64 stands in its place if that is not valid UTF-8.
	Prefix    string `json:"prefix,omitempty"`
	PrefixB64 string `json:"prefix_b64,omitempty"`
}

// TotalsGroup is the records that have the same values in the fields of GroupBy.
//
// Its values are JSON text. Numbers have no exponent and no trailing zeros in their fraction. Times are strings in UTC.
type TotalsGroup struct {
	By    []json.RawMessage `json:"by"` // one value for each field of GroupBy; null for the records that lack it
	Count int64             `json:"count"`
	Of    []FieldTotal      `json:"of"` // one for each field of Of
}

// FieldTotal is the total of one field in one group.
type FieldTotal struct {
	// Count is the number of values that are not null. If it is 0, the other members are null.
	Count int64 `json:"count"`
	// Sum is exact. It is absent unless the type of the field is number or decimal.
	Sum json.RawMessage `json:"sum,omitempty"`
	Min json.RawMessage `json:"min"`
	Max json.RawMessage `json:"max"`
}
