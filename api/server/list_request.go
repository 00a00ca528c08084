package server

import (
	"cmp"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

// This file checks the request for a listing. That is the query of GET /v1/kv, or the body of POST /v1/list.

// invalidFunc returns the error for a part of a request, which is a query parameter or a member of the body.
type invalidFunc func(name, detail string) error

func invalidMember(name, detail string) error {
	return &api.InvalidError{Where: "/" + name, Detail: detail}
}

// parseListing parses the query of a listing. Errors: *api.InvalidError, *api.LimitError.
func parseListing(rawQuery string, stream bool) (*listRequest, error) {
	q := parseQuery(rawQuery, listParams)
	l := &listRequest{cursor: cursor{keysOnly: q.flag(api.QueryKeysOnly), reverse: q.flag(api.QueryReverse)}, timeout: q.timeout(0)}
	l.limit = q.count(api.QueryLimit, 0, 1, api.MaxListLimit)
	l.prefix, l.start, l.end, l.delimiter = q.key(api.QueryPrefix), q.key(api.QueryStart), q.key(api.QueryEnd), q.key(api.QueryDelimiter)
	l.snapshot = q.consistency(api.Snapshot) == api.Snapshot
	if q.err != nil {
		return nil, q.err
	}
	return l, l.complete(q.get, stream, invalidParam)
}

// listingOf converts the body of a listing. Errors: *api.InvalidError, errUpgradePending.
func listingOf(r *api.ListRequest, stream bool, level feature.Level) (_ *listRequest, err error) {
	l := &listRequest{limit: r.Limit, timeout: r.Timeout, onMisfits: r.OnMisfits}
	l.cursor = cursor{
		prefix: r.Prefix, start: r.Start, end: r.End, delimiter: r.Delimiter, keysOnly: r.KeysOnly, reverse: r.Reverse,
		snapshot: r.Consistency == api.Snapshot,
	}
	if l.where, err = pageFilter(r.Where, r.OnMisfits, level); err != nil {
		return nil, err
	}
	l.filter = l.where.FilterID()
	ifSet := map[bool]string{true: "true"}
	given := map[string]string{
		api.QueryCursor: r.Cursor, api.QueryPrefix: r.Prefix, api.QueryStart: r.Start, api.QueryEnd: r.End, api.QueryDelimiter: r.Delimiter,
		api.QueryKeysOnly: ifSet[r.KeysOnly], api.QueryReverse: ifSet[r.Reverse], api.QueryConsistency: string(r.Consistency),
	}
	return l, l.complete(func(name string) string { return given[name] }, stream, invalidMember)
}

// complete checks a new request, or takes position and query from its cursor. given returns a parameter as text, or "" if it is absent.
func (l *listRequest) complete(given func(name string) string, stream bool, invalid invalidFunc) error {
	if !stream {
		l.limit = cmp.Or(l.limit, api.DefaultListLimit)
	}
	if l.delimiter != "" && stream {
		return invalid(api.QueryDelimiter, "is for pages only, not for a stream")
	}
	var err error
	if given(api.QueryCursor) == "" {
		err = l.checkBounds(invalid)
	} else {
		err = l.resume(given, invalid)
	}
	switch {
	case err != nil || l.delimiter == "":
		return err
	case l.snapshot:
		return invalid(api.QueryDelimiter, "cannot be combined with consistency=snapshot")
	case l.where != nil:
		return invalid(api.QueryDelimiter, "cannot be combined with where, because a folder has no fields; leave one of them out")
	}
	return nil
}

// checkBounds refuses bounds that were probably meant to be relative to the prefix.
func (c *cursor) checkBounds(invalid invalidFunc) error {
	if name, reason := command.MistakenBound([]byte(c.prefix), []byte(c.start), []byte(c.end)); name != "" {
		return invalid(name, "is invalid: "+reason)
	}
	return nil
}

// resume takes position and query from the given cursor. The other parameters must not contradict it.
func (l *listRequest) resume(given func(name string) string, invalid invalidFunc) error {
	c, err := decodeCursor(given(api.QueryCursor))
	switch {
	case err != nil:
		return invalid(api.QueryCursor, err.Error())
	case c.filter != l.filter:
		return invalid(api.QueryCursor, otherFilter)
	}
	for _, kept := range [...]struct{ name, value string }{
		{api.QueryPrefix, c.prefix}, {api.QueryStart, c.start}, {api.QueryEnd, c.end}, {api.QueryKeysOnly, strconv.FormatBool(c.keysOnly)},
		{api.QueryDelimiter, c.delimiter}, {api.QueryReverse, strconv.FormatBool(c.reverse)}, {api.QueryConsistency, string(c.consistency())},
	} {
		if value := given(kept.name); value != "" && value != kept.value {
			return invalid(kept.name, "must have the same value as in the request that returned the cursor")
		}
	}
	l.cursor = *c
	return nil
}
