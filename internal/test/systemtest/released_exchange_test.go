package systemtest

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

// exchange is a request with its response.
type exchange struct {
	Method string            `json:"method"`
	Path   string            `json:"path"`
	Header map[string]string `json:"header,omitempty"`
	Body   string            `json:"body,omitempty"`
	Answer answer            `json:"answer"`
}

type answer struct {
	Status int               `json:"status"`
	Header map[string]string `json:"header,omitempty"` // those of answerHeaders that it has
	Body   string            `json:"body,omitempty"`   // one that is long or no text as its length and hash
}

const ttlHeader = "Ringkv-Ttl-Ms"

var answerHeaders = []string{"Content-Type", "Etag", "Idempotency-Replayed", ttlHeader}

// send sends the request to the first node.
func (x *exchange) send(t *testing.T, f *fleet.Fleet) answer {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), x.Method, f.Nodes[0].URL(x.Path), strings.NewReader(x.Body))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range x.Header {
		req.Header.Set(name, value)
	}
	resp, err := f.Nodes[0].HTTPClient(time.Minute).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", x.Method, x.Path, err)
	}
	a := answer{Status: resp.StatusCode, Header: make(map[string]string), Body: recordedBody(body)}
	for _, name := range answerHeaders {
		if value := resp.Header.Get(name); value != "" {
			a.Header[name] = value
		}
	}
	return a
}

// recordedBody returns a body as an answer records it.
func recordedBody(body []byte) string {
	if len(body) > 4<<10 || !utf8.Valid(body) {
		return fmt.Sprintf("%d bytes, SHA-256 %x", len(body), sha256.Sum256(body))
	}
	return string(body)
}

// missing returns a difference between the recorded response and a new one. Additional headers and JSON fields are
// allowed.
func (a *answer) missing(got answer) string {
	if got.Status != a.Status {
		return fmt.Sprintf("status %d, not %d: %s", got.Status, a.Status, got.Body)
	}
	for name, want := range a.Header {
		have := got.Header[name]
		if name == ttlHeader {
			want, have = hours(want), hours(have)
		}
		if have != want {
			return fmt.Sprintf("header %s is %q, not %q", name, have, want)
		}
	}
	var want, have any
	if strings.HasSuffix(a.Header["Content-Type"], "json") && json.Unmarshal([]byte(a.Body), &want) == nil {
		if err := json.Unmarshal([]byte(got.Body), &have); err != nil || !includes(have, want) {
			return fmt.Sprintf("%s\nlacks something of\n%s", got.Body, a.Body)
		}
		return ""
	}
	if got.Body != a.Body {
		return fmt.Sprintf("%q, not %q", got.Body, a.Body)
	}
	return ""
}

// includes reports whether the JSON value have contains want. Additional fields are allowed, a TTL may be shorter,
// and the text of an error may differ.
func includes(have, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := have.(map[string]any)
		for name, value := range want {
			switch name {
			case "detail":
			case "ttl_ms":
				ok = ok && hours(fmt.Sprint(value)) == hours(fmt.Sprint(object[name]))
			default:
				ok = ok && includes(object[name], value)
			}
		}
		return ok
	case []any:
		list, ok := have.([]any)
		if !ok || len(list) != len(want) {
			return false
		}
		for i := range want {
			ok = ok && includes(list[i], want[i])
		}
		return ok
	default:
		return have == want
	}
}

// hours rounds a TTL in milliseconds up to hours. All TTLs of the test data are whole hours at first, and do not
// decrease while no node runs.
func hours(ms string) string {
	n, err := strconv.ParseFloat(ms, 64)
	if err != nil {
		return "no TTL: " + ms
	}
	const hour = 3_600_000
	return fmt.Sprintf("%d h", (int64(n)+hour-1)/hour)
}
