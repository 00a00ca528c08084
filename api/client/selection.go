package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// selection is the range of an index that a query or a total reads.
//
// In JSON a time is a string, so a text field would compare its spelling, and silently select the wrong records. The client does not know
// the fields of an index. So it sends a time as a bound that only a field of type time accepts: see timeBound.
type selection struct {
	equal      []any
	start, end any
	continued  bool // the request has a cursor, so an earlier one has checked equal
}

// encode returns the query for the range. Error: ErrInvalid.
func (s selection) encode() (q api.IndexQuery, err error) {
	operand := func(where string, v any) json.RawMessage {
		text, invalid := encodeOperand(where, v)
		err = cmp.Or(err, invalid)
		return text
	}
	bound := func(where string, v any) json.RawMessage {
		if v == nil {
			return nil
		}
		text := operand(where, v)
		if t, ok := asTime(v); ok {
			return timeBound(t)
		}
		return text
	}
	for i, v := range s.equal {
		q.Equal = append(q.Equal, operand(fmt.Sprintf("Equal[%d]", i), v))
	}
	q.Start = bound("Start", s.start)
	q.End = bound("End", s.end)
	return q, err
}

// timeBound returns the JSON of t with zeros at the end of its fraction. They leave the instant unchanged, but make the string too long to
// bound a text. It keeps the zone, in which the year has four digits.
func timeBound(t time.Time) json.RawMessage {
	zeros := strings.Repeat("0", fieldindex.OrderedTextBytes)
	return json.RawMessage(`"` + t.Format("2006-01-02T15:04:05.000000000") + zeros + t.Format("Z07:00") + `"`)
}

// ask calls read with the stored name of an index, as atIndex does. read sends the request for the range, and returns both forms of the
// prefix in the response. Errors: those of a query.
func (s selection) ask(ctx context.Context, c *Client, op, index string, read func(stored string) (prefix, b64 string, _ error)) error {
	return c.atIndex(index, func(stored string) error {
		if err := s.checkEqualTimes(ctx, c, op, stored); err != nil {
			return err
		}
		prefix, b64, err := read(stored)
		if err != nil {
			return s.explain(op, err)
		}
		return c.space.checkIndexPrefix(op, index, prefix, b64)
	})
}

// checkEqualTimes checks that each time in equal meets a field of type time. It asks for an empty range there, which reads no record.
// Errors: those of a query.
func (s selection) checkEqualTimes(ctx context.Context, c *Client, op, index string) error {
	for i, v := range s.equal {
		if _, isTime := asTime(v); !isTime || s.continued {
			continue
		}
		empty, _ := selection{equal: s.equal[:i], start: v, end: v}.encode() // the caller has encoded these values before
		_, err := post[itemPage](ctx, c, &call{op: op, timed: true, waitsOut: api.CodeIndexBuilding}, queryTarget(index), empty)
		if isRefusedAt(err, "/start") {
			return noTimeField(op, fmt.Sprintf("Equal[%d]", i), i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// explain replaces a node's refusal of a timeBound, which would be about a text that the caller has not given.
func (s selection) explain(op string, err error) error {
	start, startIsTime := asTime(s.start)
	end, endIsTime := asTime(s.end)
	switch {
	case startIsTime && endIsTime && start.After(end): // nodes refuse that at /start too
		return err
	case startIsTime && isRefusedAt(err, "/start"):
		return noTimeField(op, "Start", len(s.equal))
	case endIsTime && isRefusedAt(err, "/end"):
		return noTimeField(op, "End", len(s.equal))
	}
	return err
}

// noTimeField returns the error for a time that is compared with a field of another type. field counts from 0.
func noTimeField(op, where string, field int) error {
	const detail = `is a time.Time, so field %d of the index must have the type time, and Equal needs a value for each field before it. ` +
		`"ringkv index list" shows the fields. A field is text unless it was created with a type`
	return &Error{Op: op, Err: &api.InvalidError{Where: where, Detail: fmt.Sprintf(detail, field+1)}}
}
