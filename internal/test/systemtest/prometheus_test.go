package systemtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// prometheus is a running Prometheus, which scrapes the nodes of a fleet as deploy/prometheus says.
type prometheus struct {
	f     *fleet.Fleet
	url   string
	begun time.Time
	log   testlog.Log
}

const deployed = "../../../deploy/"

// needProgram skips the test if a program is not installed, or fails it in CI.
func needProgram(t *testing.T, name string) {
	t.Helper()
	_, err := exec.LookPath(name)
	switch {
	case err != nil && os.Getenv("CI") != "":
		t.Fatalf("%v: install Debian's package %s", err, name)
	case err != nil:
		t.Skipf("NOT TESTED: %v: install Debian's package %s", err, name)
	}
}

// newPrometheus starts Prometheus with the deployed configuration, but for addresses, intervals and the time until an alert fires. The one
// job also counts as that of a standby. A node must run, and give out a token.
func newPrometheus(f *fleet.Fleet) *prometheus {
	f.T.Helper()
	dir := f.T.TempDir()
	targets := make([]string, 0, len(f.Nodes))
	for _, p := range f.Nodes {
		targets = append(targets, p.HTTP)
	}
	edited := func(name string, edits ...string) {
		b, err := os.ReadFile(deployed + "prometheus/" + name)
		for i := 0; i < len(edits); i += 2 {
			before := b
			b = regexp.MustCompile(edits[i]).ReplaceAll(b, []byte(edits[i+1]))
			if bytes.Equal(b, before) {
				f.T.Fatalf("%s has no %s", name, edits[i])
			}
		}
		if err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), b, 0o600)); err != nil {
			f.T.Fatal(err)
		}
	}
	edited("ringkv.rules.yml", `for: .*`, "for: 0s", `\.\*standby\.\*`, "ringkv", `>= 5 \* 60`, ">= 5",
		`> 9 \* 24 \* 3600`, "> 0")
	edited("prometheus.yml", `(scrape|evaluation)_interval: 15s`, "${1}_interval: 1s", `targets: .*`, "targets: ["+strings.Join(targets, ", ")+"]")
	for name, command := range map[string][]string{
		"prometheus.token": {"token", "create", "prometheus", "--monitor"}, "ca.pem": {"ca", "--secret-file", fleet.SecretFile()},
	} {
		text, err := f.Command(f.T.Context(), f.Nodes[:1], command...).Output()
		if err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o600)); err != nil {
			f.T.Fatal(err)
		}
	}

	addr := freeport.Addrs(f.T, 1)[0]
	p := &prometheus{f: f, url: "http://" + addr, begun: time.Now()}
	cmd := exec.Command("prometheus", "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", addr, "--log.level", "warn")
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	if err := cmd.Start(); err != nil {
		f.T.Fatal(err)
	}
	f.T.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
		if f.T.Failed() {
			f.T.Logf("log of Prometheus:\n%s", fleet.Tail(p.log.String(), 30))
		}
	})
	return p
}

// get reads the data of an answer of the API, and reports whether there was one.
func (p *prometheus) get(path string, query url.Values, data any) error {
	c := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get(p.url + path + "?" + query.Encode())
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Error != "" {
		return fmt.Errorf("%s: %s %w", path, answer.Error, err)
	}
	return nil
}

// series is the number of series that a query returned at a time.
func (p *prometheus) series(query string, at time.Time) (int, error) {
	var data struct{ Result []json.RawMessage }
	err := p.get("/api/v1/query", url.Values{"query": {query}, "time": {fmt.Sprintf("%d", at.Unix())}}, &data)
	return len(data.Result), err
}

// alert is an alert that fires.
type alert struct {
	State               string
	Labels, Annotations map[string]string
}

// firing returns an alert that fires at present, nil if it does not.
func (p *prometheus) firing(name string) *alert {
	var data struct{ Alerts []alert }
	if err := p.get("/api/v1/alerts", nil, &data); err != nil {
		return nil // it has just begun to run
	}
	for i, a := range data.Alerts {
		if a.Labels["alertname"] == name && a.State == "firing" {
			return &data.Alerts[i]
		}
	}
	return nil
}

// fires waits until an alert fires, and returns its summary.
func (p *prometheus) fires(name string) string {
	p.f.T.Helper()
	var a *alert
	p.f.Within(fleet.Patience, name, func() bool {
		a = p.firing(name)
		return a != nil
	})
	p.f.T.Logf("%v: %s: %s", time.Since(p.begun).Round(time.Millisecond), name, a.Annotations["summary"])
	return a.Annotations["summary"]
}
