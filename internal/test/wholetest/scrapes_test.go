//go:build unix

package wholetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

// scrapeInterval is a third of that in deploy/prometheus, so that an alert is found whenever Prometheus would scrape.
const scrapeInterval = 5 * time.Second

// scrapes records the metrics of all nodes in virtual time. Afterwards promtool applies the deployed rules to them.
type scrapes struct {
	rules  string
	series map[string]map[int]string // values by series and interval
	last   int                       // interval of the latest scrape
}

// newScrapes skips the test if promtool is not installed, or fails it in CI.
func newScrapes(t *testing.T) *scrapes {
	if _, err := exec.LookPath("promtool"); err != nil && os.Getenv("CI") == "" {
		t.Skipf("NOT TESTED: %v: install Debian's package prometheus", err)
	}
	rules, err := os.ReadFile("../../../deploy/prometheus/ringkv.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	return &scrapes{rules: string(rules), series: make(map[string]map[int]string)}
}

// scrapeIfDue scrapes all nodes, once in each interval.
func (s *scrapes) scrapeIfDue(w *world) {
	interval := int(w.now() / scrapeInterval)
	if interval == s.last {
		return
	}
	s.last = interval
	for _, values := range s.series {
		values[interval] = "stale" // unless this scrape has the series too
	}
	for _, n := range w.filter((*node).present) {
		text, err := w.metricsOf(n)
		if err != nil {
			s.record(n, "up 0")
			continue
		}
		s.record(n, "up 1")
		for line := range strings.Lines(text) {
			s.record(n, strings.TrimSpace(line))
		}
	}
}

// record keeps a line of the text format, if the rules mention its metric.
func (s *scrapes) record(n *node, line string) {
	space := strings.LastIndex(line, " ")
	name, labels, _ := strings.Cut(strings.TrimSuffix(line[:space], "}"), "{")
	if strings.HasPrefix(line, "#") || !strings.Contains(s.rules, name) {
		return
	}
	series := fmt.Sprintf(`%s{job="ringkv",instance=%q,%s}`, name, n.name, labels)
	if s.series[series] == nil {
		s.series[series] = make(map[int]string)
	}
	s.series[series][s.last] = line[space+1:]
}

func (w *world) metricsOf(n *node) (string, error) {
	req, err := http.NewRequestWithContext(w.within(patience), http.MethodGet, "http://"+n.http()+api.PathMetrics, http.NoBody)
	if err != nil {
		return "", err
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return w.desk.Dial(ctx, addr) }
	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// wantAlerts wants that exactly these alerts have fired at any time, and that none is pending at the end.
func (s *scrapes) wantAlerts(t *testing.T, fired ...string) {
	t.Helper()
	if len(s.series) == 0 {
		t.Fatal("nothing was scraped")
	}
	type object = map[string]any
	var input []object
	for series, values := range s.series {
		var text strings.Builder
		for i := range s.last + 1 {
			value, ok := values[i]
			if !ok {
				value = "_"
			}
			text.WriteString(value + " ")
		}
		input = append(input, object{"series": series, "values": strings.TrimSpace(text.String())})
	}
	var want []object
	for _, name := range fired {
		want = append(want, object{"labels": fmt.Sprintf("{alertname=%q}", name), "value": 1})
	}
	interval, end := scrapeInterval.String(), (time.Duration(s.last) * scrapeInterval).String()
	file, err := json.Marshal(object{ // YAML includes JSON
		"rule_files": []string{"rules.yml"}, "evaluation_interval": interval,
		"tests": []object{{"interval": interval, "input_series": input, "promql_expr_test": []object{
			{"expr": `group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[1d]))`, "eval_time": end, "exp_samples": want},
			{"expr": `ALERTS{alertstate="pending"}`, "eval_time": end},
		}}},
	})
	dir := t.TempDir()
	path := filepath.Join(dir, "test.yml")
	if err := errors.Join(err, os.WriteFile(path, file, 0o600), os.WriteFile(filepath.Join(dir, "rules.yml"), []byte(s.rules), 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
