package target

import (
	"io"
	"net/http"
	"sync"
)

// bodyLender lets the transport read the body of a request only until the request has returned. After an early reply it would read on,
// while the library rewinds the body for another attempt, or an upload fills its buffer again.
type bodyLender struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (l bodyLender) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil && req.Body != http.NoBody {
		body := &lentBody{Closer: req.Body, source: req.Body}
		defer body.takeBack()
		req = req.Clone(req.Context())
		req.Body = body
	}
	return l.next.RoundTrip(req)
}

type lentBody struct {
	io.Closer
	mu     sync.Mutex // guards source, and is held during a read
	source io.Reader
}

// Read implements io.Reader.
func (b *lentBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.source.Read(p)
}

func (b *lentBody) takeBack() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.source = http.NoBody
}
