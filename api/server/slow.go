package server

import (
	"errors"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/txn"
)

const (
	// slowAfter is the time from which on a request is slow. It is below the 900 ms after which a Redis command stops waiting for memory.
	slowAfter = 500 * time.Millisecond
	// A node logs at most slowLines requests in slowPeriod. One more line at its end counts the others.
	slowLines  = 5
	slowPeriod = 10 * time.Second
)

// senderAt describes the client at an address for package traffic. token is nil if it has none. alias is from traffic.CleanAlias.
func senderAt(remoteAddr string, token *api.Token, alias string) traffic.Sender {
	if token == nil {
		return traffic.Sender{Addr: remoteAddr, Alias: alias}
	}
	return traffic.Sender{Token: token.Name, TokenID: token.ID, Limit: token.MaxWork, Shared: token.ID == operator, Addr: remoteAddr, Alias: alias}
}

// aliasOf returns the name that the client of a request gives itself, "" for none.
func aliasOf(h http.Header) string {
	if values := h[api.HeaderClient]; len(values) > 0 {
		return traffic.CleanAlias(values[0], api.MaxClientNameBytes)
	}
	return ""
}

// traceParentFormat matches the fields of a traceparent that all its versions have (W3C Trace Context, section 3.2).
var traceParentFormat = regexp.MustCompile(`^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}`)

// traceParentOf returns the traceparent of a request, without the further fields of later versions. It is "" if the request has none,
// several, or a malformed one.
func traceParentOf(h http.Header) string {
	values := h[api.HeaderTraceParent]
	if len(values) != 1 {
		return ""
	}
	match := traceParentFormat.FindStringSubmatch(values[0])
	if match == nil {
		return ""
	}
	version, traceID, spanID, rest := match[1], match[2], match[3], values[0][len(match[0]):]
	if version == "ff" || strings.Trim(traceID, "0") == "" || strings.Trim(spanID, "0") == "" {
		return ""
	}
	if rest != "" && (version == "00" || rest[0] != '-') {
		return ""
	}
	return match[0]
}

// noteTxn records the id of a request's transaction for the log. out and err are from Transactor.Transact. r may be nil.
func noteTxn(r *traffic.Request, out *txn.Outcome, err error) {
	if r == nil {
		return
	}
	if out != nil {
		r.Txn = out.ID
	} else if failed, ok := errors.AsType[*txn.Error](err); ok {
		r.Txn = failed.ID
	}
}

// isSlow reports whether a request that has taken so long belongs into the log. r may be nil.
func isSlow(r *traffic.Request, took time.Duration) bool {
	return took >= slowAfter && r != nil && r.Waits()&traffic.ByDesign == 0
}

// slowLog logs the slow requests of both ports. Clients determine only their address, names and traceparent in it: no keys or values.
type slowLog struct {
	log *slog.Logger

	mu      sync.Mutex    // guards the fields below
	count   int           // slow requests in this period
	longest time.Duration // of those that were left out
	timer   *time.Timer   // ends the period; nil if none has begun
}

// add logs a slow request. action is the method and the route, or REDIS and the command. traceParent is "" for none.
func (l *slowLog) add(r *traffic.Request, action, traceParent string, status int, took time.Duration) {
	if !l.admit(took) {
		return
	}
	args := []any{
		"request", action, "client", r.Sender.Name(), "addr", clientAddr(r.Sender.Addr),
		"took", took.Round(time.Millisecond), "waited_for", r.Waits().String(), "status", status,
	}
	optional := []slog.Attr{slog.String("client_name", r.Sender.Alias), slog.String("txn", r.Txn), slog.String("traceparent", traceParent)}
	for _, attr := range optional {
		if attr.Value.String() != "" {
			args = append(args, attr)
		}
	}
	l.log.Warn("slow request", args...)
}

// admit counts a slow request, and reports whether it gets a line.
func (l *slowLog) admit(took time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		l.timer = time.AfterFunc(slowPeriod, l.endPeriod)
	}
	if l.count++; l.count > slowLines {
		l.longest = max(l.longest, took)
	}
	return l.count <= slowLines
}

// endPeriod logs how many requests were left out. The server calls it early when it has stopped.
func (l *slowLog) endPeriod() {
	l.mu.Lock()
	leftOut, longest := l.count-slowLines, l.longest
	if l.timer != nil {
		l.timer.Stop()
	}
	l.count, l.longest, l.timer = 0, 0, nil
	l.mu.Unlock()
	if leftOut > 0 {
		l.log.Warn("more slow requests were not logged", "left_out", leftOut, "longest", longest.Round(time.Millisecond))
	}
}
