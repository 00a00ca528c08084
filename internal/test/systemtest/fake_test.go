package systemtest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// TestFakeAnswersLikeANode sends the requests in testdata/fake.txt to a real node and to the fake one that programs are tested
// with. Both have the same server and state machine, so it compares what lies between: package cluster with clienttest's store.
func TestFakeAnswersLikeANode(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/fake.txt")
	if err != nil {
		t.Fatal(err)
	}
	f := fleet.New(t, 1)
	f.Start(0)
	f.Ready(0)
	fake := clienttest.New(1)
	defer fake.Close()
	node := &transcript{url: f.Nodes[0].URL("")}
	faked := &transcript{url: "http://" + fake.Addrs()[0]}
	for line := range strings.Lines(string(script)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if want, got := node.send(t, line), faked.send(t, line); got != want {
			t.Errorf("%s\nnode: %s\nfake: %s", line, want, got)
		}
	}
}

// transcript sends requests to one node, and describes the answers without what differs from node to node.
type transcript struct {
	url     string
	numbers map[string]string // by name in the script: the last version of a key, the last token of a lock
	names   map[string]string // by key and number
	seen    map[string]int    // by key: how many numbers have names
}

// send sends a request in the form "METHOD TARGET [Header:value]… [= body]". ${name} stands for the last version of
// a key, or the last token of a lock.
func (s *transcript) send(t *testing.T, line string) string {
	t.Helper()
	line = os.Expand(line, func(name string) string { return s.numbers[name] })
	head, body, hasBody := strings.Cut(line, " = ")
	words := strings.Fields(head)
	var content io.Reader
	if hasBody {
		content = strings.NewReader(body)
	}
	req, err := http.NewRequestWithContext(t.Context(), words[0], s.url+words[1], content)
	if err != nil {
		t.Fatal(err)
	}
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, ":")
		req.Header.Set(name, value)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return s.describe(req.URL.Path, resp, answer)
}

func (s *transcript) describe(path string, resp *http.Response, body []byte) string {
	key := strings.TrimPrefix(strings.TrimPrefix(path, api.PathKV+"/"), api.PathLocks+"/")
	var b strings.Builder
	fmt.Fprint(&b, resp.StatusCode)
	for _, name := range []string{"Content-Type", "Content-Encoding", "Allow", api.HeaderExisted, api.HeaderIdempotencyReplayed} {
		if value := resp.Header.Get(name); value != "" {
			fmt.Fprintf(&b, " %s:%s", name, value)
		}
	}
	if version, ok := api.ParseETag(resp.Header.Get("ETag")); ok {
		fmt.Fprintf(&b, " ETag:%s", s.number(key, json.Number(fmt.Sprint(version))))
	}
	if ttl := resp.Header.Get(api.HeaderTTLMs); ttl != "" {
		b.WriteString(" TTL")
	}
	var parsed any
	decoder := json.NewDecoder(strings.NewReader(string(body)))
	decoder.UseNumber()
	if strings.Contains(resp.Header.Get("Content-Type"), "json") && decoder.Decode(&parsed) == nil {
		body, _ = json.Marshal(s.comparable(key, parsed))
	}
	return b.String() + " " + string(body)
}

// number returns a name for a version or token: key#1 for the first one of that key.
func (s *transcript) number(key string, n json.Number) string {
	if s.names == nil {
		s.names, s.numbers, s.seen = make(map[string]string), make(map[string]string), make(map[string]int)
	}
	if n == "0" {
		return "0"
	}
	id := key + "@" + n.String()
	if s.names[id] == "" {
		s.seen[key]++
		s.names[id] = fmt.Sprintf("%s#%d", key, s.seen[key])
	}
	s.numbers[key] = n.String()
	return s.names[id]
}

// comparable replaces or removes what differs from node to node: numbers, ids, times, partitions, and texts for people.
func (s *transcript) comparable(key string, v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = s.comparable(key, v[i])
		}
	case map[string]any:
		for _, name := range []string{"key", "lock", "name"} {
			if k, ok := v[name].(string); ok {
				key = k
			}
		}
		for name, member := range v {
			switch name {
			case "version", "token":
				v[name] = s.number(key, member.(json.Number))
			case "txn", "status_url", "next_cursor", "ttl_ms":
				v[name] = "…"
			case "partitions", "protocol", "attempts", "detail", "title", "type":
				delete(v, name)
			default:
				v[name] = s.comparable(key, member)
			}
		}
	}
	return v
}
