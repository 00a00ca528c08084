package client

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// response is a complete response with the headers that the client uses. The caller owns the body.
type response struct {
	status int
	etag, contentType, contentEncoding, partition, ttlMs,
	retryAfter, replayed, existed, cluster, level, otherClients, index string
	body []byte
}

// headerField is a header that the client uses, and its place in a response.
type headerField struct {
	name  string
	value *string
}

func (r *response) fields() [12]headerField {
	return [...]headerField{
		{api.HeaderETag, &r.etag}, {api.HeaderContentType, &r.contentType}, {api.HeaderContentEncoding, &r.contentEncoding},
		{api.HeaderExisted, &r.existed}, {api.HeaderPartition, &r.partition}, {api.HeaderTTLMs, &r.ttlMs},
		{api.HeaderRetryAfter, &r.retryAfter}, {api.HeaderIdempotencyReplayed, &r.replayed}, {api.HeaderCluster, &r.cluster},
		{api.HeaderOtherClients, &r.otherClients}, {api.HeaderIndex, &r.index}, {api.HeaderLevel, &r.level},
	}
}

// responseFrom copies the status and headers of hresp; the body is still to be read.
func responseFrom(hresp *http.Response) *response {
	r := &response{status: hresp.StatusCode}
	for _, f := range r.fields() {
		*f.value = hresp.Header.Get(f.name)
	}
	return r
}

// head is a parsed status line with headers.
type head struct {
	resp   response
	bytes  int  // length of the head itself
	length int  // of the body
	closes bool // the node closes the connection after this response
	sized  bool // length is set
}

// parseHead parses the head at the start of b if it is complete and of the simple kind that nodes send: a final
// status, each header at most once, a body with a length. If ok is false, the caller must parse b with net/http.
// net/http parses every accepted head the same way; FuzzParseHead checks that.
func parseHead(b []byte) (h head, ok bool) {
	line, rest, found := bytes.Cut(b, []byte("\r\n"))
	if !found || !h.statusLine(line) {
		return head{}, false
	}
	for {
		line, rest, found = bytes.Cut(rest, []byte("\r\n"))
		if !found {
			return head{}, false
		}
		if len(line) == 0 {
			break
		}
		if !h.headerLine(line) {
			return head{}, false
		}
	}
	h.bytes = len(b) - len(rest)
	if h.resp.status == http.StatusNoContent || h.resp.status == http.StatusNotModified {
		h.length, h.sized = 0, true
	}
	return h, h.sized
}

// statusLine parses "HTTP/1.1 200 OK" with a final status.
func (h *head) statusLine(line []byte) bool {
	const proto, digits = "HTTP/1.1 ", 3
	if len(line) <= len(proto)+digits || string(line[:len(proto)]) != proto || line[len(proto)+digits] != ' ' {
		return false
	}
	status, ok := parseDigits(line[len(proto) : len(proto)+digits])
	h.resp.status = status
	return ok && status >= http.StatusOK && plainText(line)
}

// headerLine parses one "Name: value".
func (h *head) headerLine(line []byte) bool {
	colon := bytes.IndexByte(line, ':')
	if colon < 1 || !isToken(line[:colon]) || !plainText(line[colon+1:]) {
		return false
	}
	name, value := line[:colon], bytes.Trim(line[colon+1:], " ")
	switch {
	case isName(name, "content-length"):
		return h.setLength(value)
	case isName(name, "connection"):
		h.closes = true // "close" is the only value accepted here
		return string(value) == "close"
	case isName(name, "transfer-encoding"), isName(name, "trailer"), isName(name, "upgrade"):
		return false
	}
	return h.store(name, value)
}

// isName reports whether name, which is ASCII, equals other in any case.
func isName(name []byte, other string) bool {
	return len(name) == len(other) && strings.EqualFold(string(name), other)
}

func (h *head) setLength(value []byte) bool {
	length, ok := parseDigits(value)
	if !ok || h.sized {
		return false
	}
	h.length, h.sized = length, true
	return true
}

// store saves the value of a header that the client uses. It reports false if the header is repeated or empty.
func (h *head) store(name, value []byte) bool {
	for _, f := range h.resp.fields() {
		switch {
		case !isName(name, f.name):
		case *f.value != "" || len(value) == 0:
			return false
		case string(value) == api.TypeOctetStream: // the usual case, without an allocation
			*f.value = api.TypeOctetStream
		default:
			*f.value = string(value)
		}
	}
	return true
}

// parseDigits parses a decimal number of 1 to 8 digits. Body lengths have at most 8.
func parseDigits(b []byte) (n int, ok bool) {
	if len(b) == 0 || len(b) > 8 {
		return 0, false
	}
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int(c-'0')
	}
	return n, true
}

// isToken reports whether b consists of letters, digits and hyphens, as common header names do.
func isToken(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && c != '-' })
}

// plainText reports whether b is printable ASCII.
func plainText(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c < ' ' || c > '~' })
}
