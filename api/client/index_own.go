package client

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// The names of indexes are global. So the own indexes of a client with a prefix are stored under names with a suffix, which depends on that
// prefix. The Python client uses the same names. All other indexes are shared.

// indexName returns the stored name of an own index.
func (s keySpace) indexName(name string) string {
	if s == "" {
		return name
	}
	sum := sha256.Sum256([]byte(s))
	return name + "." + hex.EncodeToString(sum[:6])
}

// checkOwnName refuses a name that leaves no room for the suffix.
func (s keySpace) checkOwnName(name string) error {
	if room := fieldindex.MaxNameBytes - len(s.indexName("")); len(name) > room {
		const detail = "is too long for a client with a prefix, which adds a suffix: use at most %d characters"
		return &api.InvalidError{Where: fmt.Sprintf("the index name %.80q", name), Detail: fmt.Sprintf(detail, room)}
	}
	return nil
}

// index returns an own index as the cluster stores it.
func (s keySpace) index(x api.Index) api.Index {
	x.Name, x.Prefix = s.indexName(x.Name), s.full(x.Prefix)
	x.AllKeys = x.Prefix == ""
	return x
}

// ownIndex is the inverse of index. It reports false for an index that is no own one.
func (s keySpace) ownIndex(x api.Index) (_ api.Index, isOwn bool) {
	name, hasSuffix := strings.CutSuffix(x.Name, s.indexName(""))
	prefix, isWithin := strings.CutPrefix(x.Prefix, string(s))
	return api.Index{Name: name, Prefix: prefix, AllKeys: prefix == "", Fields: x.Fields}, hasSuffix && isWithin
}

// sharedIndexLasts is how long a client relies on having no own index with some name. Another process may create one.
const sharedIndexLasts = time.Minute

// atIndex calls read with the stored name of the index that the caller means: the own one, or else the shared one. It remembers a shared
// index that has served, so that the next calls ask for that one first.
func (c *Client) atIndex(name string, read func(stored string) error) error {
	if c.space == "" || c.space.checkOwnName(name) != nil {
		return read(name)
	}
	own := c.space.indexName(name)
	first, second := own, name
	found, isShared := c.sharedIndexes.Load(own)
	if isShared && time.Since(found.(time.Time)) < sharedIndexLasts {
		first, second = name, own
	}
	firstErr := read(first)
	if !isOtherIndex(firstErr) {
		return firstErr
	}
	if first == name && !isRefusedAt(firstErr, "/cursor") {
		c.sharedIndexes.Delete(own)
	}
	err := read(second)
	switch {
	case err == nil && first == own && errors.Is(firstErr, ErrIndexNotFound):
		c.sharedIndexes.Store(own, time.Now())
	case first == name && isOtherIndex(err): // this error has the name that the caller knows
		return firstErr
	}
	return err
}

// isOtherIndex reports whether err says that a request is not meant for the index that it has named. Nodes refuse a cursor if the index
// is absent, too.
func isOtherIndex(err error) bool {
	return errors.Is(err, ErrIndexNotFound) || errors.Is(err, errBeyondPrefix) || isRefusedAt(err, "/cursor")
}

var errBeyondPrefix = errors.New("reaches beyond the client's prefix: create the index with this client, " +
	"or use the client that WithPrefix was called on")

// checkIndexPrefix refuses an index that reaches beyond s: its pages would have gaps, and its cursors and totals would contain other keys.
// It takes both forms of the prefix in a response. Error: *Error.
func (s keySpace) checkIndexPrefix(op, index, prefix, prefixB64 string) error {
	binary, err := base64.StdEncoding.DecodeString(prefixB64)
	if err != nil {
		return &Error{Op: op, Err: malformed(err)}
	}
	if !strings.HasPrefix(prefix+string(binary), string(s)) {
		return &Error{Op: op, Err: fmt.Errorf("%w: the index %s %w", ErrInvalid, index, errBeyondPrefix)}
	}
	return nil
}
