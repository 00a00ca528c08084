package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/units"
)

// Seek returns the position before the first entry whose stamp is at or after t, for Entries or Follow. If no entry is that late, it
// returns the end of the journal. stamp names the member with the time, as in the option Stamp of an append. It may be spelled as
// RFC 3339, or as databases and other languages write a time with its zone. A date stands for 00:00 UTC.
//
// It bisects the entries that are left, so the entry at the returned position may have been trimmed. Stamps come from the clocks of nodes.
// Entries whose stamps are out of order, usually by less than a request's timeout, may fall on either side.
//
// Errors: *Error; ErrInvalid if an entry that it reads has no readable stamp.
func (c *Client) Seek(ctx context.Context, key, stamp string, t time.Time) (_ JournalPosition, err error) {
	r := journalReader{c: c, op: "seek", key: key}
	ctx, o := c.observe(ctx, r.op, key)
	defer o.end(&err)
	if err := r.check(); err != nil {
		return JournalPosition{}, r.failed(err)
	}
	last, err := r.readCounter(ctx)
	if err != nil {
		return JournalPosition{}, r.failed(err)
	}
	earlier, err := r.countEarlier(ctx, stamp, t, last)
	if err != nil {
		return JournalPosition{}, r.failed(err)
	}
	if earlier == 0 {
		return JournalStart(), nil
	}
	return JournalPosition{Number: earlier}, nil
}

// countEarlier finds the first entry up to last whose stamp is at or after t. It returns that entry's number minus 1, or last if there is none.
func (r *journalReader) countEarlier(ctx context.Context, stamp string, t time.Time, last int64) (int64, error) {
	if stamp == "" {
		return 0, &api.InvalidError{Where: "the stamp", Detail: "is empty: name the member that has the time of an entry"}
	}
	result := last
	// The entries up to low are earlier than t. Those above high are not, and the first of them follows result.
	for low, high := int64(0), last; low < high; {
		middle := low + (high-low)/2
		e, err := r.firstAfter(ctx, middle)
		if err != nil {
			return 0, err
		}
		number := e.Position.Number
		if number == 0 || number > high {
			high = middle
			continue
		}
		stamped, _, err := e.stamp(stamp)
		switch {
		case err != nil:
			return 0, err
		case stamped.Before(t):
			low = number
		default:
			high, result = middle, number-1
		}
	}
	return result, nil
}

// firstAfter returns the first entry above a number; the zero Entry if there is none.
func (r *journalReader) firstAfter(ctx context.Context, number int64) (Entry, error) {
	keys := entryRange(r.key, number+1)
	for item, err := range r.c.List(ctx, ListOptions{Prefix: keys.Prefix, Start: keys.Start, End: keys.End, PageSize: 1}) {
		if err != nil {
			return Entry{}, err
		}
		if n := entryNumber(r.key, item.Key); n > 0 {
			return Entry{Position: JournalPosition{Number: n, Version: item.Version}, Value: item.Value}, nil
		}
	}
	return Entry{}, nil
}

// stamp returns the time in a member of the entry. A date stands for 00:00 UTC, and has dateOnly. Error: *InvalidError.
func (e Entry) stamp(name string) (_ time.Time, dateOnly bool, _ error) {
	where := fmt.Sprintf("entry %d", e.Position.Number)
	var members map[string]json.RawMessage
	if json.Unmarshal(e.Value, &members) != nil || members[name] == nil {
		return time.Time{}, false, &api.InvalidError{
			Where:  where,
			Detail: fmt.Sprintf("has no member %s with a time: name the stamp that the appends use. The entry is %s", shorten(name), shorten(string(e.Value))),
		}
	}
	var text string
	_ = json.Unmarshal(members[name], &text) // any other JSON is no time, as the empty text is none
	if day, err := time.Parse(time.DateOnly, strings.TrimSpace(text)); err == nil {
		return day, true, nil
	}
	t, err := units.Time(text, "a date")
	if err != nil {
		return t, false, &api.InvalidError{Where: where, Detail: fmt.Sprintf("has the unreadable stamp %.80s: %v", members[name], err)}
	}
	return t, false, nil
}
