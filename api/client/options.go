package client

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// GetOption is an option of Get.
type GetOption interface{ forGet(*getOptions) }

// PutOption is an option of Put.
type PutOption interface{ forPut(*writeOptions) }

// DeleteOption is an option of Delete.
type DeleteOption interface{ forDelete(*writeOptions) }

type getOptions struct {
	onlyBatched bool
	stale       bool
}

// writeOptions are the options of a Put or Delete.
type writeOptions struct {
	header http.Header
	query  url.Values
	absent *bool // set by Delete; see WasAbsent
}

func (w *writeOptions) setHeader(name, value string) {
	if w.header == nil {
		w.header = make(http.Header, 2)
	}
	w.header[name] = []string{value}
}

func (w *writeOptions) setQuery(name, value string) {
	if w.query == nil {
		w.query = make(url.Values, 1)
	}
	w.query.Set(name, value)
}

type staleOption struct{}

// Stale reads any replica as it is. This is faster and works without a majority, but the result may be out of date.
func Stale() GetOption { return staleOption{} }

func (staleOption) forGet(r *getOptions) { r.stale = true }

// Condition is a condition on the key's current state. It is a PutOption, a PatchOption and a DeleteOption. If a call has several
// conditions, all must hold.
type Condition struct {
	name, value string
}

// IfMatch writes only if the key has one of the given versions. Without versions it never writes.
func IfMatch(versions ...api.Version) Condition {
	return Condition{api.HeaderIfMatch, tagList(versions)}
}

// IfExists writes only if the key exists.
func IfExists() Condition { return Condition{api.HeaderIfMatch, "*"} }

func (o Condition) forDelete(w *writeOptions) { o.forPut(w) }

// forPut narrows the header to the versions that both o and the earlier conditions accept.
func (o Condition) forPut(w *writeOptions) {
	switch earlier := w.header.Get(o.name); {
	case earlier == "" || earlier == "*":
		w.setHeader(o.name, o.value)
	case o.value != "*":
		accepted := strings.Split(earlier, tagSeparator)
		both := slices.DeleteFunc(strings.Split(o.value, tagSeparator), func(tag string) bool { return !slices.Contains(accepted, tag) })
		w.setHeader(o.name, cmp.Or(strings.Join(both, tagSeparator), noTag))
	}
}

// noneMatchOption is a value of the header If-None-Match.
type noneMatchOption string

// forPut widens the header to the versions that o or an earlier condition refuses.
func (o noneMatchOption) forPut(w *writeOptions) {
	switch earlier := w.header.Get(api.HeaderIfNoneMatch); {
	case earlier == "" || o == "*":
		w.setHeader(api.HeaderIfNoneMatch, string(o))
	case earlier != "*":
		w.setHeader(api.HeaderIfNoneMatch, earlier+tagSeparator+string(o))
	}
}

// headerOption is an option of Put that sets a header.
type headerOption struct{ name, value string }

func (o headerOption) forPut(w *writeOptions) {
	if o.name != "" {
		w.setHeader(o.name, o.value)
	}
}

// IfNoneMatch writes only if the key is absent or has none of the given versions. Without versions it always writes.
func IfNoneMatch(versions ...api.Version) PutOption {
	return noneMatchOption(tagList(versions))
}

// IfAbsent writes only if the key does not exist.
func IfAbsent() PutOption { return noneMatchOption("*") }

const (
	tagSeparator = ", "
	noTag        = `"none"` // matches no version
)

// tagList formats versions as a list of entity tags. An empty list becomes noTag.
func tagList(versions []api.Version) string {
	if len(versions) == 0 {
		return noTag
	}
	tags := make([]string, len(versions))
	for i, v := range versions {
		tags[i] = v.ETag()
	}
	return strings.Join(tags, tagSeparator)
}

// Lifetime sets when a key expires. It is an option of Put and of puts and appends in transactions.
type Lifetime struct {
	ttl  time.Duration
	keep bool
}

// TTL makes the key expire after ttl: 1ms to 87600h. It excludes KeepTTL. In a transaction, 0 means no expiry.
func TTL(ttl time.Duration) Lifetime { return Lifetime{ttl: ttl} }

// KeepTTL keeps the key's current time to live. Without KeepTTL or TTL, a put removes it.
func KeepTTL() Lifetime { return Lifetime{keep: true} }

func (o Lifetime) forPut(w *writeOptions) {
	if o.keep {
		w.setQuery(api.QueryKeepTTL, "true")
	} else {
		w.setQuery(api.QueryTTL, o.ttl.String())
	}
}

// ContentType sets the media type that is stored with the value. The default is application/octet-stream.
func ContentType(mediaType string) PutOption { return headerOption{api.HeaderContentType, mediaType} }

// ContentEncoding sets the encoding that is stored with the value, such as gzip, so that browsers and other HTTP
// clients decode it.
func ContentEncoding(coding string) PutOption {
	if coding == "" {
		return headerOption{}
	}
	return headerOption{api.HeaderContentEncoding, coding}
}

// IdempotencyOption is a PutOption, a PatchOption and a DeleteOption.
type IdempotencyOption struct{ key string }

// IdempotencyKey makes a Put, Patch or Delete safe to repeat. key has 1 to 256 visible ASCII characters and names this one write for 24 hours: if
// any client sends the same write again under this key, it gets the first response, and nothing is written again. So the client
// itself repeats the request for up to a minute until it knows the outcome. Another write under the same key fails with ErrKeyReused.
//
// Such a write costs as much as a transaction over two partitions.
func IdempotencyKey(key string) IdempotencyOption { return IdempotencyOption{key} }

func (o IdempotencyOption) forPut(w *writeOptions)    { w.setHeader(api.HeaderIdempotencyKey, o.key) }
func (o IdempotencyOption) forDelete(w *writeOptions) { w.setHeader(api.HeaderIdempotencyKey, o.key) }

type wasAbsentOption struct{ absent *bool }

// WasAbsent sets *absent to whether the key did not exist, if Delete succeeds.
func WasAbsent(absent *bool) DeleteOption { return wasAbsentOption{absent} }

func (o wasAbsentOption) forDelete(w *writeOptions) { w.absent = o.absent }
