package server

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/traffic"
)

const (
	// slowAfter is the time from which on a request is slow. It is below the 900 ms after which a Redis command stops waiting for memory.
	slowAfter = 500 * time.Millisecond
	// A node logs at most slowLines requests in slowPeriod. One more line at its end counts the others.
	slowLines  = 5
	slowPeriod = 10 * time.Second
)

// senderAt describes the client at an address for package traffic. token is nil if it has none.
func senderAt(remoteAddr string, token *api.Token) traffic.Sender {
	if token == nil {
		return traffic.Sender{Addr: remoteAddr}
	}
	return traffic.Sender{Token: token.Name, Shared: token.ID == operator, Addr: remoteAddr}
}

// isSlow reports whether a request that has taken so long belongs into the log. r may be nil.
func isSlow(r *traffic.Request, took time.Duration) bool {
	return took >= slowAfter && r != nil && r.Waits()&traffic.ByDesign == 0
}

// slowLog logs the slow requests of both ports. Clients determine none of its text, except their address and the name of their token.
type slowLog struct {
	log *slog.Logger

	mu      sync.Mutex    // guards the fields below
	count   int           // slow requests in this period
	longest time.Duration // of those that were left out
	timer   *time.Timer   // ends the period; nil if none has begun
}

// add logs a slow request. action is the method and the route, or REDIS and the command.
func (l *slowLog) add(r *traffic.Request, action string, status int, took time.Duration) {
	if l.admit(took) {
		l.log.Warn("slow request", "request", action, "client", r.Sender.Name(), "addr", clientAddr(r.Sender.Addr),
			"took", took.Round(time.Millisecond), "waited_for", r.Waits().String(), "status", status)
	}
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
