package opscmd

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// maxReportFile limits one file of a report, in bytes.
const maxReportFile = 64 << 20

// report collects the files of "ringkv doctor".
type report struct {
	http   *http.Client
	scheme string
	token  string
	first  string // address of the node that named the others
	cpu    int    // seconds of the CPU profiles; 0: none
	nodes  []reportNode

	mu    sync.Mutex // guards files
	files map[string][]byte
}

func newReport(tlsConfig *tls.Config, token string, perRequest, profile time.Duration) *report {
	r := &report{scheme: "http://", token: token, cpu: int(profile.Seconds()), files: map[string][]byte{"README.txt": []byte(reportReadme)}}
	if tlsConfig != nil {
		r.scheme = "https://"
	}
	r.http = &http.Client{Timeout: perRequest + profile, Transport: &http.Transport{TLSClientConfig: tlsConfig}}
	return r
}

func (r *report) close() { r.http.CloseIdleConnections() }

func (r *report) add(name string, body []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files[name] = body
}

// get returns the body of an answer with status 200. /readyz may have any status.
func (r *report) get(ctx context.Context, addr, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.scheme+addr+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	if r.token != "" {
		req.Header.Set("Authorization", "Bearer "+r.token)
	}
	resp, err := r.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReportFile))
	if err != nil || resp.StatusCode == http.StatusOK || path == api.PathReady {
		return body, err
	}
	problem := &api.Problem{}
	if json.Unmarshal(body, problem) == nil && strings.HasPrefix(problem.Type, "https://github.com/ringkv/ringkv/") { // not a gateway's JSON
		return nil, problem
	}
	return nil, fmt.Errorf("%s%s: %s", addr, path, resp.Status)
}

// collect asks all nodes at once, and one of them for what concerns the whole cluster.
func (r *report) collect(ctx context.Context, nodes []reportNode) {
	r.nodes = nodes
	var calls sync.WaitGroup
	for i := range nodes {
		calls.Go(func() { r.collectNode(ctx, &nodes[i]) })
	}
	for name, path := range map[string]string{"stats.json": api.PathStats + "?minutes=60", "moves.json": api.PathMoves} {
		if r.first == "" {
			break
		}
		body, err := r.get(ctx, r.first, path)
		if err != nil {
			body = []byte(reasonOf(err) + "\n")
		}
		r.add(name, body)
	}
	calls.Wait()
	var missing strings.Builder
	for _, n := range nodes {
		for _, reason := range n.missing {
			fmt.Fprintf(&missing, "%s (%s): %s\n", n.name, n.addr, reason)
		}
	}
	r.add("errors.txt", []byte(missing.String()))
}

// reportPart is an answer of a node that is kept as it is.
type reportPart struct{ what, file, path string }

// collectNode asks one node. If it does not answer the first request, there is no second one.
func (r *report) collectNode(ctx context.Context, n *reportNode) {
	dir := strings.Map(func(c rune) rune {
		if c == '/' || c == '\\' || c < ' ' {
			return '_'
		}
		return c
	}, n.name) + "/"
	ready, err := r.get(ctx, n.addr, api.PathReady)
	if err != nil {
		n.missing = append(n.missing, "no answer: "+reasonOf(err))
		return
	}
	r.add(dir+"ready.txt", ready)
	parts := []reportPart{
		{"metrics", "metrics.txt", api.PathMetrics}, {"health", "health.json", api.PathProblems}, {"memory profile", "memory.pprof", api.PathProfile},
	}
	if r.cpu > 0 {
		parts = append(parts, reportPart{"CPU profile", "cpu.pprof", fmt.Sprintf("%s?%s=%d", api.PathProfile, api.QuerySeconds, r.cpu)})
	}
	for _, part := range parts {
		body, err := r.get(ctx, n.addr, part.path)
		if err != nil {
			n.missing = append(n.missing, "no "+part.what+": "+reasonOf(err))
			continue
		}
		n.has = append(n.has, part.what)
		r.add(dir+part.file, body)
	}
	body, err := r.get(ctx, n.addr, api.PathDiagnostics)
	var d api.Diagnostics
	if err == nil {
		err = json.Unmarshal(body, &d)
	}
	if err != nil {
		n.missing = append(n.missing, "no version, settings, log and goroutines: "+reasonOf(err))
		return
	}
	n.has = append(n.has, "version", "settings", fmt.Sprintf("log (%s)", cli.Counted(len(d.Log), "line")), "goroutines")
	r.addDiagnostics(dir, &d)
}

func (r *report) addDiagnostics(dir string, d *api.Diagnostics) {
	r.add(dir+"log.txt", []byte(strings.Join(d.Log, "\n")+"\n"))
	r.add(dir+"goroutines.txt", []byte(d.Goroutines))
	d.Log, d.Goroutines = []string{}, ""
	if text, err := json.MarshalIndent(d, "", "  "); err == nil { // it always has a JSON form
		r.add(dir+"node.json", text)
	}
}

// reasonOf says why a request failed, without its URL.
func reasonOf(err error) string {
	var problem *api.Problem
	switch {
	case errors.As(err, &problem):
		return problem.Detail
	case errors.Is(err, context.DeadlineExceeded) || os.IsTimeout(err):
		return "timeout"
	}
	text := err.Error()
	if i := strings.LastIndex(text, `": `); i >= 0 { // Get "http://…": dial tcp …
		text = text[i+len(`": `):]
	}
	return text
}

// write writes all files as a compressed archive.
func (r *report) write(out io.Writer) error {
	zipped := gzip.NewWriter(out)
	archive := tar.NewWriter(zipped)
	now := time.Now()
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		body := r.files[name]
		header := &tar.Header{Name: "ringkv-doctor/" + name, Mode: 0o600, Size: int64(len(body)), ModTime: now}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(body); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), zipped.Close())
}
