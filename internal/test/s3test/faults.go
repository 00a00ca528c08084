package s3test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"
)

// fault answers some requests in the place of a Mock.
type fault struct {
	times  int
	answer http.HandlerFunc
}

// request is the nth request of an operation.
type request struct {
	operation string
	nth       int
}

// Fail adds a fault for the next requests of an operation.
func (m *Mock) Fail(operation string, times int, answer http.HandlerFunc) {
	m.Change(func() { m.faults[operation] = append(m.faults[operation], fault{times, answer}) })
}

// FailNth adds a fault for one request of an operation, counted from 1. It goes before the faults of Fail.
func (m *Mock) FailNth(operation string, nth int, answer http.HandlerFunc) {
	m.Change(func() { m.nth[request{operation, nth}] = answer })
}

// FailEach lets only one request pass after each series of failures. The requests that end an upload have other time limits, and
// fail once at most.
func (m *Mock) FailEach(times int, answer http.HandlerFunc) {
	m.Change(func() { m.each = fault{times, answer} })
}

// Recover removes the faults of Fail.
func (m *Mock) Recover() {
	m.Change(func() { clear(m.faults) })
}

func (m *Mock) handlerOf(operation string) http.HandlerFunc {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Requests[operation]++
	if answer := m.nth[request{operation, m.Requests[operation]}]; answer != nil {
		return answer
	}
	if m.failed < m.each.times && operation != "abort" && (operation != "complete" || m.failed == 0) {
		m.failed++
		return m.each.answer
	}
	m.failed = 0
	for i := range m.faults[operation] {
		if f := &m.faults[operation][i]; f.times > 0 {
			f.times--
			return f.answer
		}
	}
	return m.Answer
}

// LoseAnswer carries a request out, and breaks its connection.
func (m *Mock) LoseAnswer(_ http.ResponseWriter, r *http.Request) {
	m.Answer(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// Respond returns a handler with a fixed reply.
func Respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// Refuse returns a handler that answers with an error of S3.
func Refuse(status int, code string) http.HandlerFunc {
	return Respond(status, fmt.Sprintf("<Error><Code>%s</Code><Message>refused</Message></Error>", code))
}

// ForeignReplies returns, by name, what a proxy may answer in the place of a bucket.
func ForeignReplies() map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{
		"empty 200": Respond(http.StatusOK, ""),
		"bare 404":  Respond(http.StatusNotFound, "404 page not found\n"),
		"HTML page": func(w http.ResponseWriter, r *http.Request) { // well-formed, and with the headers of a static file
			w.Header().Set("Content-Type", "text/html")
			w.Header().Set("ETag", `"5f3a-38"`)
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			Respond(http.StatusOK, "<html><body><h1>Down for maintenance</h1></body></html>")(w, r)
		},
	}
}
