package systemtest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestAlerts has Prometheus scrape three real nodes. It brings about every problem that the rules in deploy/prometheus know, and wants the
// alert for it, with a summary that the dashboard has too where it has no figures. All panels of the Grafana dashboard have data.
func TestAlerts(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	needProgram(t, "prometheus")
	needProgram(t, "strace")
	f := newSecuredFleet(t, 3)
	useSmallDisks(f)
	f.OpenRedisPorts()
	f.Extra = append(f.Extra, "--scrub-interval", "10s") // the shortest; replicas are compared as often
	f.Extra = append(f.Extra, "--zone", "a")
	f.Extra = append(f.Extra, "--memory-bytes", "512MiB") // for 4,096 connections
	w := alertWatch{f: f, fired: make(map[string]bool)}
	other := make(chan error, 1)
	otherBinary := filepath.Join(t.TempDir(), "ringkv")
	go func() { other <- fleet.Build("", otherBinary, "-ldflags=-X main.version=v0.0.1") }()

	f.Start(0)
	f.Ready(0)
	c := f.Client()
	t.Cleanup(func() { _ = c.Close() })
	w.prometheus = newPrometheus(f)
	w.interruptRestore(c)
	w.neglectStandby(c)
	w.suspend(c)
	w.starveIndex()
	w.neglectVacuum(c) // before any step stores a response, for which a vacuum would wait
	w.storeTables(c)
	endFailure := w.failJob()
	endThrottling := w.throttle(f.Nodes[0])
	w.wantsSame("RingkvFewReplicas")
	w.wants("RingkvCPUThrottled")
	endThrottling()

	if err := <-other; err != nil {
		t.Fatal(err)
	}
	w.startInZone(1, "b")
	w.startInZone(2, "")
	f.Ready(1, 2)
	w.wants("RingkvMissingZone")
	w.drainZone()
	w.refuseConnections()
	w.load(c)
	// Without the last message of TLS: after an early reply, that would look like a client which has read everything.
	_ = sendIncrement(t, f.Nodes[0]).(*tls.Conn).NetConn().Close()
	w.wants("RingkvRedisHangUps")
	w.takeAllConnections(f.Nodes[0])
	w.alter(f.Nodes[2])
	f.Start(2)
	w.wants("RingkvReplacedReplicas")
	checkPrivate(t, f.Nodes[2].Dir) // with the former state of the replica
	w.alter(f.Nodes[2])
	replaceCertificate := w.startOther(2, otherBinary) // a replica of another build is not replaced
	f.Ready(2)
	w.wants("RingkvCertificateExpires")
	replaceCertificate(15 * time.Second) // the node reads its files every 10 s
	w.wantsSame("RingkvMixedVersions")
	w.wants("RingkvUnequalReplicas")
	w.delayArchive(c)
	w.delayGroup()
	w.slowDown(c, f.Nodes[2])
	w.panelsHaveData()
	w.wants("RingkvJobFailing")
	endFailure()

	fillDisk(f, f.Nodes[1], diskReserve+100*mib)
	w.wants("RingkvDiskFillsUp")
	fillDisk(f, f.Nodes[1], diskReserve-16*mib)
	w.wants("RingkvDiskNearlyFull")
	fillDisk(f, f.Nodes[0], diskReserve-16*mib)
	w.wants("RingkvRefusesPuts")
	fillDisk(f, f.Nodes[0], diskBytes)
	f.Nodes[1].Signal(syscall.SIGSTOP)
	w.wants("RingkvNodeSilent")
	f.Nodes[1].Signal(syscall.SIGCONT)
	w.wants("RingkvCertificateExpired")
	f.Ready(1)

	w.stopNodes()
	w.everyAlertFired()
}

// alertWatch knows which alerts have fired.
type alertWatch struct {
	f          *fleet.Fleet
	prometheus *prometheus
	fired      map[string]bool
}

func (w *alertWatch) wants(name string) string {
	w.f.T.Helper()
	w.fired[name] = true
	return w.prometheus.fires(name)
}

// wantsSame wants an alert whose summary is also that of a problem on the dashboard.
func (w *alertWatch) wantsSame(name string) {
	w.f.T.Helper()
	summary, c := w.wants(name), w.f.ClientOf(0)
	w.f.Within(fleet.Patience, "the dashboard to say: "+summary, func() bool {
		h, _ := c.Health(w.f.T.Context()) // asked again after an error
		for i := range h.Problems {
			if h.Problems[i].Summary == summary {
				return true
			}
		}
		return false
	})
}

// load sends requests of all kinds that the dashboard counts.
func (w *alertWatch) load(c *client.Client) {
	t := w.f.T
	t.Helper()
	for _, key := range keyOfEachPartition(t, 64) {
		if _, err := c.Put(t.Context(), key, []byte("right")); err != nil {
			t.Fatal(err)
		}
	}
	fill(t, c, 10)
	check(t, c, 10)
	for _, args := range [][]string{{"txn", "--put", "fill/1=x", "--put", "fill/2=x"}, {"lock", "alerts", "--", "true"}} {
		w.f.Ringkv(args...)
	}
}

// panelsHaveData runs every query of the Grafana dashboard.
func (w *alertWatch) panelsHaveData() {
	t := w.f.T
	t.Helper()
	b, err := os.ReadFile(deployed + "grafana/ringkv.json")
	var dashboard struct {
		Panels []struct {
			Title, Type, Description string
			Targets                  []struct{ Expr string }
			FieldConfig              struct{ Defaults struct{ Unit string } }
		}
	}
	if err == nil {
		err = json.Unmarshal(b, &dashboard)
	}
	if err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$job", "ringkv", "$__rate_interval", "1m")
	for _, p := range dashboard.Panels {
		if p.Type == "row" {
			continue
		}
		if p.Description == "" || p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 {
			t.Errorf("the panel %q lacks a description, a unit or a query", p.Title)
		}
		for _, target := range p.Targets {
			n := 0
			var err error
			w.f.Within(fleet.Patience, fmt.Sprintf("data in the panel %q: %s", p.Title, target.Expr), func() bool {
				n, err = w.prometheus.series(variables.Replace(target.Expr), time.Now())
				return n > 0
			})
			if err != nil {
				t.Errorf("the panel %q: %v", p.Title, err)
			}
		}
	}
}

// everyAlertFired wants that no alert was forgotten, and that each links to a section of the manual.
func (w *alertWatch) everyAlertFired() {
	t := w.f.T
	t.Helper()
	rules, err := os.ReadFile(deployed + "prometheus/ringkv.rules.yml")
	manual, manualErr := os.ReadFile("../../../docs/troubleshooting.md")
	if err := errors.Join(err, manualErr); err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert               string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(rules, &file); err != nil {
		t.Fatal(err)
	}
	for _, r := range file.Groups[0].Rules {
		if !w.fired[r.Alert] {
			t.Errorf("no fault for %s", r.Alert)
		}
		page, anchor, _ := strings.Cut(r.Annotations["runbook_url"], "#")
		heading := "\n### " + strings.ReplaceAll(anchor, "-", " ") + "\n"
		if !strings.HasSuffix(page, "/docs/troubleshooting.md") || !strings.Contains(strings.ToLower(string(manual)), heading) {
			t.Errorf("%s links to %q, which is no section", r.Alert, r.Annotations["runbook_url"])
		}
		if r.Labels["severity"] == "" {
			t.Errorf("%s has no severity", r.Alert)
		}
	}
}
