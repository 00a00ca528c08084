package target

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// earlyFailure reads one byte of a request's body, and keeps the body.
type earlyFailure struct{ body io.Reader }

func (e *earlyFailure) RoundTrip(req *http.Request) (*http.Response, error) {
	e.body = req.Body
	io.CopyN(io.Discard, e.body, 1)
	return nil, io.ErrClosedPipe
}

func TestTransportReadsNoBodyAfterItsRequest(t *testing.T) {
	var transport earlyFailure
	content := strings.NewReader("abc")
	bodyLender{&transport}.RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/file", content))
	io.Copy(io.Discard, transport.body)
	if content.Len() != 2 {
		t.Errorf("%d bytes are unread, want 2", content.Len())
	}
}
