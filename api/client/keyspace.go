package client

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/idempotency"
)

// WithPrefix returns a client that is confined to the keys and locks that begin with prefix, and names them without it: in calls, listings,
// watches, transactions, exports and errors. Its idempotency keys are its own too. If c has a prefix, the new one follows it.
//
// It refuses, with ErrInvalid, all that concerns other keys or manages the cluster: backups, tokens, health and changes of nodes. It guards
// against mistakes; only an access token for the prefix guards against the program itself.
//
// The indexes that it creates, lists and drops are its own: clients with other prefixes can use the same names. Such a name has at most 51
// characters, because the cluster knows it with a suffix. Without an own index of a name, queries and totals use the cluster's, if that
// lies within the prefix. They then stay with that one, even if another program creates an own index for this prefix.
//
// An empty prefix would confine nothing, so every call of that client fails with ErrInvalid. If a prefix is optional, use c itself
// when there is none.
//
// The call is cheap. Both clients share their connections, and Close of either closes both.
func (c *Client) WithPrefix(prefix string) *Client {
	confined := &Client{shared: c.shared, space: c.space + keySpace(prefix), spaceErr: c.spaceErr}
	if prefix == "" {
		confined.spaceErr = errEmptyPrefix
	}
	return confined
}

var errEmptyPrefix = &api.InvalidError{
	Where:  "the prefix of WithPrefix",
	Detail: `is empty: give one such as "shop/", or use the client itself for all its keys`,
}

// keySpace is the prefix of a client. It translates between the names that the caller uses and the full ones that nodes know. The key that
// is the prefix alone lies outside, since it would have no name.
type keySpace string

// full returns the full name of a key or lock, or of a prefix.
func (s keySpace) full(key string) string { return string(s) + key }

// bound is full for a name that may be missing.
func (s keySpace) bound(key string) string {
	if key == "" {
		return ""
	}
	return s.full(key)
}

// start returns the full first key of a range. It lies behind the key that is the prefix of s alone.
func (s keySpace) start(prefix, start string) string {
	if s != "" && prefix == "" && start == "" {
		return s.full("\x00")
	}
	return s.bound(start)
}

// fitBound returns a full bound that nodes accept. The key after k is k+"\x00", but that is too long for a bound if k has the greatest
// length. No key lies between it and the next shorter or equally long one.
func fitBound(bound string) string {
	key, isAfter := strings.CutSuffix(bound, "\x00")
	if !isAfter || len(key) != api.MaxKeyBytes {
		return bound
	}
	for i := len(key) - 1; i >= 0; i-- {
		if key[i] != 0xff {
			return key[:i] + string([]byte{key[i] + 1})
		}
	}
	return bound
}

// short returns the caller's name of a key or lock, "" if it lies outside.
func (s keySpace) short(full []byte) string {
	if len(full) < len(s) || string(full[:len(s)]) != string(s) {
		return ""
	}
	return string(full[len(s):])
}

// check rejects keys that every node would reject. Errors: *api.InvalidError, *api.LimitError.
func (s keySpace) check(key string) error {
	switch room := max(0, api.MaxKeyBytes-len(s)); {
	case key == "":
		return &api.InvalidError{Where: "key", Detail: "is empty"}
	case len(key) > room:
		return &api.LimitError{What: "key", Limit: int64(room), Actual: int64(len(key))}
	}
	return nil
}

// permits returns an error unless a request stays within s. It names what is permitted, so that a new route is not open by mistake.
func (s keySpace) permits(target string) error {
	if s == "" {
		return nil
	}
	path, _, _ := strings.Cut(target, "?")
	for _, open := range [...]string{api.PathKV, api.PathTxn, api.PathLocks, api.PathReservations, api.PathRing, api.PathIndexes} {
		if path == open || strings.HasPrefix(path, open+"/") {
			return nil
		}
	}
	if path == api.PathCluster || path == api.PathGroups || path == api.PathList || path == api.PathTotals {
		return nil
	}
	return fmt.Errorf("%w: the call reaches beyond the client's prefix: use the client that WithPrefix was called on", api.ErrInvalid)
}

// idempotencyKey returns what nodes get for an idempotency key of the caller. The Python client does the same. An invalid key stays as it
// is, so that it is refused. A key that Python has generated keeps its place.
func (s keySpace) idempotencyKey(key string) string {
	if s == "" || key == "" || len(key) > api.MaxIdempotencyKeyBytes || strings.Contains(key, "\x00") {
		return key
	}
	sum := sha256.Sum256([]byte(key + "\x00" + string(s)))
	return idempotency.Place(key) + hex.EncodeToString(sum[:])
}

// txn returns t with full names. It does not change t.
func (s keySpace) txn(t *Txn) *Txn {
	if s == "" {
		return t
	}
	full := *t.decoded()
	full.key = s.idempotencyKey(t.key)
	full.req.If, full.req.Then, full.req.Else = slices.Clone(full.req.If), s.ops(full.req.Then), s.ops(full.req.Else)
	for i := range full.req.If {
		c := &full.req.If[i]
		c.Key, c.Range = s.subject(c.Key, c.Range)
	}
	includes := func(op api.TxnOp) bool { return len(op.Include) > 0 }
	if !isText(string(s)) && slices.ContainsFunc(slices.Concat(full.req.Then, full.req.Else), includes) {
		full.err = &api.InvalidError{Where: "the client's prefix", Detail: "is not UTF-8, which the keys that an append includes must be"}
	}
	return &full
}

func (s keySpace) ops(ops []api.TxnOp) []api.TxnOp {
	ops = slices.Clone(ops)
	for i := range ops {
		ops[i].Key, ops[i].Range = s.subject(ops[i].Key, ops[i].Range)
		ops[i].Include = slices.Clone(ops[i].Include)
		for j := range ops[i].Include {
			include := &ops[i].Include[j]
			include.Key = []byte(s.full(string(include.Key)))
		}
	}
	return ops
}

// subject returns the key of a condition or operation with its full name, or, if r is not nil, its prefix and range.
func (s keySpace) subject(key []byte, r *api.TxnRange) ([]byte, *api.TxnRange) {
	if r == nil {
		return []byte(s.bound(string(key))), nil // an empty key stays so, and is refused
	}
	full := *r
	full.Start, full.End = []byte(s.bound(string(r.Start))), []byte(s.bound(string(r.End)))
	if len(key) == 0 && len(r.Start) == 0 {
		full.Start = []byte(s.full("\x00")) // the key that is the prefix alone lies outside
	}
	return []byte(s.full(string(key))), &full
}

// shortenProblem replaces the full names in an error that a node has answered with.
func (s keySpace) shortenProblem(p *api.Problem) {
	if s == "" {
		return
	}
	for i := range p.Failed {
		switch f := &p.Failed[i]; {
		case f.Lock != nil:
			f.Lock = []byte(s.short(f.Lock))
		case f.Prefix != nil:
			f.Prefix = []byte(s.short(f.Prefix))
		default:
			f.Key = []byte(s.short(f.Key))
		}
	}
	switch {
	case len(p.Failed) > 0:
		p.Detail = (&api.TxnFailedError{Failed: p.Failed}).Error()
	case p.Misfits.Count > 0 && !strings.HasPrefix(p.Misfits.Key, string(s)): // only a shared index can reach it
		p.Code, p.Status, p.Misfits = api.CodeInvalid, http.StatusBadRequest, api.Misfits{}
		p.Detail = "the index " + errBeyondPrefix.Error()
	case p.Misfits.Count > 0:
		p.Misfits = s.misfits(p.Misfits)
		p.Detail = (&api.MisfitsError{Misfits: p.Misfits}).Error()
	case p.Code == api.CodeForbidden:
		p.Detail = s.shortenAfter(p.Detail, " for ")
	case p.Code == api.CodeInvalid:
		p.Detail = s.shortenAfter(p.Detail, " did you mean ")
	}
}

// misfits returns m with the caller's name of its key.
func (s keySpace) misfits(m api.Misfits) api.Misfits {
	m.Key = s.short([]byte(m.Key))
	return m
}

// shortenAfter shortens the quoted name that follows these words in the text of a node.
func (s keySpace) shortenAfter(text, words string) string {
	return strings.Replace(text, words+strings.TrimSuffix(strconv.Quote(string(s)), `"`), words+`"`, 1)
}
