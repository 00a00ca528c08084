package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// TotalsOptions says which records Totals selects, and what it computes. The zero value counts all keys.
type TotalsOptions struct {
	// Prefix selects the keys that begin with it. It excludes Index.
	Prefix string
	// Index selects the records of an index instead, and Equal has the values of its leading fields, as in QueryOptions.
	Index string
	Equal []any
	// Start is inclusive, End is exclusive, and nil means no bound. Without Index they are strings with whole keys, as in ListOptions. With
	// Index they bound the field after those in Equal, as in QueryOptions.
	Start, End any

	// Where selects only the records for which all of its up to 16 filters hold.
	Where []Filter
	// OnMisfits says what happens if a record might match, but has a field that does not fit its type. By default the total fails with
	// ErrMisfits. With api.MisfitsReport it lacks the record, has Misfits, and Config.OnMisfits is called.
	OnMisfits api.OnMisfits

	// GroupBy has up to 4 fields whose values form the groups, such as "/carrier" or "/paid:boolean". The default type is text.
	GroupBy []string
	// Of has up to 8 fields to total, such as "/weight" or "/price:decimal". The default type is number.
	Of []string

	// Timeout is the time limit, with retries and the wait for a build of the index. By default the deadline of the context is the limit, or
	// a minute if it has none. The nodes compute for at most a minute in any case.
	Timeout time.Duration
}

// Totals counts and sums records on the nodes. The result is exact and complete. It is true at one point in time during the call, and
// contains every write that was acknowledged before. It delays writes as a listing with Snapshot does. The token must be allowed to read
// the whole prefix.
//
// Errors: *Error; ErrMisfits; ErrTooLarge for more than 10,000 groups; ErrUnavailable or ErrOverloaded, together with
// context.DeadlineExceeded, if the time is up; ErrUpgradePending if a node is too old; with Index, those of QueryPage.
func (c *Client) Totals(ctx context.Context, opts TotalsOptions) (Totals, error) {
	totals, err := c.totals(ctx, "totals", &opts)
	c.reportMisfits(totals.Misfits)
	return totals, err
}

// totals is Totals without the report of misfits.
func (c *Client) totals(ctx context.Context, op string, opts *TotalsOptions) (_ Totals, err error) {
	ctx, o := c.observe(ctx, op, opts.Prefix)
	defer o.end(&err)
	r, err := opts.encode(c.space)
	if err != nil {
		return Totals{}, &Error{Op: op, Err: err}
	}
	ctx, cancel := withTimeLimit(ctx, opts.Timeout)
	defer cancel()
	var answer api.Totals
	if opts.Index == "" {
		answer, err = c.postTotals(ctx, op, r)
	} else {
		err = opts.selection().ask(ctx, c, op, opts.Index, func(stored string) (prefix, prefixB64 string, err error) {
			r.Index = stored
			answer, err = c.postTotals(ctx, op, r)
			return answer.Prefix, answer.PrefixB64, err
		})
	}
	if err != nil {
		return Totals{}, err
	}
	groups, err := decodeGroups(&r, answer.Groups)
	if err != nil {
		return Totals{}, &Error{Op: op, Err: malformed(err)}
	}
	return Totals{Groups: groups, Scanned: answer.Scanned, Misfits: c.space.misfits(answer.Misfits)}, nil
}

func (o *TotalsOptions) selection() selection {
	return selection{equal: o.Equal, start: o.Start, end: o.End}
}

// postTotals gives each attempt all the time that a node may take. Pings notice a node that hangs meanwhile.
func (c *Client) postTotals(ctx context.Context, op string, r api.TotalsRequest) (api.Totals, error) {
	cl := &call{op: op, timed: true, computes: true, waitsOut: api.CodeIndexBuilding, minTimeout: api.MaxTimeout + reserveOf(api.MaxTimeout)}
	answer, err := post[api.Totals](ctx, c, cl, api.PathTotals, r)
	return answer, explainOldNode(err)
}

// encode returns the request. Error: ErrInvalid.
func (o *TotalsOptions) encode(space keySpace) (r api.TotalsRequest, err error) {
	switch {
	case o.Timeout < 0:
		return r, errNegativeTimeout
	case o.Index == "":
		r, err = o.keyRange(space)
	default:
		r, err = o.indexRange()
	}
	where, whereErr := encodeFilters(o.Where, o.OnMisfits)
	groupBy, groupByErr := parseFields("GroupBy", o.GroupBy, fieldindex.Text)
	of, ofErr := parseFields("Of", o.Of, fieldindex.Number)
	r.Where, r.OnMisfits = where, o.OnMisfits
	r.GroupBy, r.Of = groupBy, of
	return r, cmp.Or(err, whereErr, groupByErr, ofErr)
}

func (o *TotalsOptions) keyRange(space keySpace) (api.TotalsRequest, error) {
	if len(o.Equal) > 0 {
		return api.TotalsRequest{}, &api.InvalidError{Where: "Equal", Detail: "needs an Index: to select keys by a field, use Where"}
	}
	start, startErr := keyBound("Start", o.Start)
	end, endErr := keyBound("End", o.End)
	r := api.TotalsRequest{Prefix: space.full(o.Prefix), StartKey: fitBound(space.start(o.Prefix, start)), EndKey: space.bound(end)}
	return r, cmp.Or(startErr, endErr)
}

// keyBound returns the key in a bound, "" for none.
func keyBound(where string, bound any) (string, error) {
	switch v := reflect.ValueOf(bound); {
	case bound == nil:
		return "", nil
	case v.Kind() == reflect.String && v.Type() != reflect.TypeFor[json.Number]():
		return v.String(), nil
	}
	const detail = "is a %T, but without an Index it is a key: give a string, or bound a field with Between in Where"
	return "", &api.InvalidError{Where: where, Detail: fmt.Sprintf(detail, bound)}
}

func (o *TotalsOptions) indexRange() (api.TotalsRequest, error) {
	if o.Prefix != "" {
		return api.TotalsRequest{}, &api.InvalidError{Where: "Prefix", Detail: "cannot be combined with Index, which has its own prefix"}
	}
	q, err := o.selection().encode()
	return api.TotalsRequest{Index: o.Index, Equal: q.Equal, Start: q.Start, End: q.End}, cmp.Or(checkIndexName(o.Index), err)
}

// parseFields parses the short forms in an option.
func parseFields(option string, shorts []string, usual fieldindex.Type) (fields []api.IndexField, _ error) {
	for i, short := range shorts {
		f, err := parseField(fmt.Sprintf("%s[%d]", option, i), short, usual)
		if err != nil {
			return nil, err
		}
		fields = append(fields, api.IndexField{Field: f.Pointer, Type: string(f.Type)})
	}
	return fields, nil
}
