package clienttest

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
)

func newServer(s *store) *server.Server {
	describe := func() api.Diagnostics { return api.Diagnostics{Name: "n1", Version: "test"} }
	return must(server.New(server.Config{Authenticate: func(string) bool { return true }}, s,
		server.WithTransactor(s), server.WithWatches(s), server.WithMonitor(s), server.WithTokens(s), server.WithDiagnostics(describe)))
}

// Answer sends the cluster's own response to r. A function given to Intercept can call it, and then change or break
// the response.
func (n *Node) Answer(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == api.PathBackup || r.URL.Path == api.PathRestore { // the server would say "not ready", as if a retry could help
		WriteProblem(w, r, api.ErrNoRoute)
		return
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer test") // with any token or none, a client may do everything
	if r.Body == nil {                           // a RoundTripper has passed its request on
		r.Body = http.NoBody
	}
	piped := &pipeWriter{ResponseWriter: w}
	n.cluster.server.ServeHTTP(piped, r)
	if piped.stream != nil {
		n.relay(w, r, piped.stream)
	}
}

// pipeWriter gives the server a pipe when it takes over the connection for a watch. So the test's ResponseWriter gets the stream, and
// the connection remains one that httptest.Server can close.
type pipeWriter struct {
	http.ResponseWriter
	stream net.Conn // the other end of the pipe; nil before Hijack
}

func (w *pipeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *pipeWriter) Hijack() (conn net.Conn, _ *bufio.ReadWriter, _ error) {
	conn, w.stream = net.Pipe()
	return conn, bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)), nil
}

// relay copies the response in stream to w until either side ends it.
func (n *Node) relay(w http.ResponseWriter, r *http.Request, stream net.Conn) {
	defer stream.Close()
	defer context.AfterFunc(r.Context(), func() { _ = stream.Close() })()
	resp, err := http.ReadResponse(bufio.NewReader(stream), r) //nolint:bodyclose // it ends with stream; Close would wait for that
	if err != nil {
		return
	}
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	for buf, size := make([]byte, 32<<10), 0; err == nil; {
		size, err = resp.Body.Read(buf)
		n.whileFrozen(r)
		_, _ = w.Write(buf[:size]) // the client's leaving ends the request
		_ = http.NewResponseController(w).Flush()
	}
}

// WriteProblem responds to r with err as a problem document.
func WriteProblem(w http.ResponseWriter, r *http.Request, err error) {
	isQuery := r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, api.PathIndexes+"/")
	read := r.Method == http.MethodGet || r.Method == http.MethodHead || isQuery || errors.Is(err, api.ErrMethod)
	p := api.NewProblem(err, !read)
	if p.Version != nil && *p.Version != 0 {
		w.Header().Set(api.HeaderETag, p.Version.ETag())
	}
	w.Header()[api.HeaderContentType] = []string{api.TypeProblem}
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p)
}
