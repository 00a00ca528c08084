package systemtest

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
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

// interruptRestore restores a backup that was cut off, until the alert fires.
func (w *alertWatch) interruptRestore(c *client.Client) {
	t := w.f.T
	t.Helper()
	backup, err := c.Backup(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(backup)
	if err := errors.Join(err, backup.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Restore(t.Context(), bytes.NewReader(b[:len(b)-10])); !errors.Is(err, client.ErrInvalid) {
		t.Fatalf("a backup that was cut off: %v", err)
	}
	w.wantsSame("RingkvRestoring")
	if err := c.GiveUpRestore(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// neglectStandby makes the cluster a standby with old data and a problem, until the alerts fire.
func (w *alertWatch) neglectStandby(c *client.Client) {
	t := w.f.T
	t.Helper()
	var backup bytes.Buffer
	file, err := backupfile.NewWriter(&backup, backupfile.Header{ID: 1 << 40, Cluster: "source"})
	if err != nil {
		t.Fatal(err)
	}
	err = file.Close(0, nil)
	w.wants("RingkvStandbyMissing")
	_, loadErr := c.LoadStandby(t.Context(), api.StandbyStep{To: api.StandbyPoint{Cursor: "a", Time: time.Now().Add(-time.Hour)}}, &backup)
	if err := errors.Join(err, loadErr, c.ReportStandby(t.Context(), time.Minute, "its counts differ")); err != nil {
		t.Fatal(err)
	}
	w.wants("RingkvStandbyBehind")
	w.wants("RingkvStandbyFailing")
	if err := c.GiveUpRestore(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// suspend suspends the cluster until the alert fires.
func (w *alertWatch) suspend(c *client.Client) {
	t := w.f.T
	t.Helper()
	if _, err := c.Suspend(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.wantsSame("RingkvSuspended")
	if err := c.EndSuspension(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// starveIndex creates an index while the only node has no space. Once that is built, the node loses its entries and its space.
func (w *alertWatch) starveIndex() {
	f, n1 := w.f, w.f.Nodes[0]
	f.T.Helper()
	request := func(method, body string) {
		r, err := http.NewRequestWithContext(f.T.Context(), method, n1.URL(api.PathIndexes+"/due"), strings.NewReader(body))
		if err != nil {
			f.T.Fatal(err)
		}
		resp, err := n1.HTTPClient(time.Minute).Do(r)
		if err != nil || resp.Body.Close() != nil || resp.StatusCode/100 != 2 {
			f.T.Fatalf("%s of an index: %v, %v", method, resp, err)
		}
	}
	fillDisk(f, n1, diskReserve-16*mib)
	w.wants("RingkvDiskNearlyFull")
	request(http.MethodPut, `{"prefix":"orders/","fields":[{"field":"/due"}]}`)
	w.wants("RingkvIndexStalled")
	fillDisk(f, n1, diskBytes)
	f.Eventually("the end of the first build", func() bool {
		n, _ := w.prometheus.series("ringkv_index_first_build == 0", time.Now())
		return n > 0
	})
	if err := errors.Join(n1.Stop(), discardEntries(n1.Dir)); err != nil {
		f.T.Fatal(err)
	}
	fillDisk(f, n1, diskReserve-16*mib)
	f.Start(0)
	w.wantsSame("RingkvIndexUnavailable")
	request(http.MethodDelete, "")
	fillDisk(f, n1, diskBytes)
	awaitFullness(f, n1, "0")
	f.Ready(0)
}

// discardEntries does to the indexes in the directory of a stopped node what the node does after damage.
func discardEntries(dir string) error {
	e, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(dir)})
	if err != nil {
		return err
	}
	return errors.Join(storage.NewBatch(e).FieldIndexes().Discard(), e.Sync(), e.Close())
}

// delayArchive reports an archive that is behind and keeps failing until the alerts fire, and then one that has caught up.
func (w *alertWatch) delayArchive(c *client.Client) {
	w.f.T.Helper()
	report := func(lag time.Duration, problem string) {
		w.f.Within(fleet.Patience, "the report of an archive", func() bool {
			return c.ReportArchiveProblem(w.f.T.Context(), "default", lag, time.Hour, problem) == nil
		})
	}
	report(2*time.Hour, "full backups fail")
	w.wants("RingkvArchiveBehind")
	w.wants("RingkvArchiveFailing")
	report(0, "")
}

// delayGroup reports a consumer group that is behind and has a stopped journal until the alerts fire, and then one that has caught up.
func (w *alertWatch) delayGroup() {
	t, n1 := w.f.T, w.f.Nodes[0]
	t.Helper()
	report := func(body string) {
		w.f.Within(fleet.Patience, "the report of a consumer group", func() bool {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n1.URL("/v1/consumer-groups?positions=at/"), strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := n1.HTTPClient(time.Minute).Do(r)
			if err != nil {
				return false
			}
			_ = resp.Body.Close()
			return resp.StatusCode == http.StatusNoContent
		})
	}
	report(`{"lag_ms":7200000,"max_lag_ms":3600000,"workers":1,"stopped":1}`)
	w.wants("RingkvConsumerGroupBehind")
	w.wants("RingkvConsumerGroupStopped")
	report(`{"max_lag_ms":3600000,"workers":1}`)
}

// failJob puts a directory among the damaged tables of n1, which the node cannot remove. The alert fires a minute later.
func (w *alertWatch) failJob() (end func()) {
	t, dir := w.f.T, filepath.Join(datadir.Damaged(w.f.Nodes[0].Dir), "000000.sst")
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "inside"), 0o700); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
}

// throttle has a node share a small CPU quota with a process that uses it up. The node's metric shows that after 10 to 20 s.
func (w *alertWatch) throttle(p *fleet.Node) (end func()) {
	t := w.f.T
	t.Helper()
	cgroup, busy := sizetest.NewCPUCgroup(t), exec.Command("sh", "-c", "while :; do :; done")
	if err := busy.Start(); err != nil {
		t.Fatal(err)
	}
	endBusy := sync.OnceFunc(func() {
		_ = busy.Process.Kill()
		_ = busy.Wait() // it was killed
	})
	t.Cleanup(func() { // only an empty cgroup can be removed
		endBusy()
		p.Kill()
	})
	if err := errors.Join(cgroup.LimitCPU(0.2), cgroup.Add(busy.Process.Pid), cgroup.Add(p.PID())); err != nil {
		t.Fatal(err)
	}
	return func() {
		endBusy()
		if err := cgroup.LimitCPU(0); err != nil {
			t.Fatal(err)
		}
	}
}

// damagedValue is the value of storedValues keys, which is found in the tables of n1.
var damagedValue = bytes.Repeat([]byte("unmistakable"), 400) // too long for the cache

const storedValues = 50

// storeTables has n1 write values into tables on its disk, as it does when it stops.
func (w *alertWatch) storeTables(c *client.Client) {
	w.f.T.Helper()
	for i := range storedValues {
		if _, err := c.Put(w.f.T.Context(), fmt.Sprintf("rotting/%d", i), damagedValue); err != nil {
			w.f.T.Fatal(err)
		}
	}
	if err := w.f.Nodes[0].Stop(); err != nil {
		w.f.T.Fatal(err)
	}
	w.f.Start(0)
	w.f.Ready(0)
}

// alter stops a node and changes a value in each of its replicas, so that one of them is compared soon.
func (w *alertWatch) alter(p *fleet.Node) {
	w.f.T.Helper()
	if err := errors.Join(p.Stop(), alterDirectory(p.Dir, keyOfEachPartition(w.f.T, 64))); err != nil {
		w.f.T.Fatal(err)
	}
}

// startOther starts a node of another version, with a certificate that expires in a week. The result replaces the certificate.
func (w *alertWatch) startOther(node int, otherBinary string) (replace func(valid time.Duration)) {
	t, dir := w.f.T, w.f.T.TempDir()
	t.Helper()
	outside := company{[]secret.Secret{secret.New()}}
	certPath, keyPath := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	replace = func(valid time.Duration) { outside.writeOldCertificate(t, certPath, keyPath, 365*24*time.Hour-valid) }
	replace(7 * 24 * time.Hour)

	w.f.Use(otherBinary, node)
	before := w.f.Extra
	w.f.Extra = append(before[:len(before):len(before)], "--tls-cert", certPath, "--tls-key", keyPath)
	w.f.Start(node)
	w.f.Extra = before
	return replace
}

func (w *alertWatch) startInZone(node int, zone string) {
	before := w.f.Extra
	w.f.Extra = append(before[:len(before):len(before)], "--zone", zone) // the last value counts
	w.f.Start(node)
	w.f.Extra = before
}

// refuseConnections restarts n3 while n1 can open no connection. n2 reaches both.
func (w *alertWatch) refuseConnections() {
	f := w.f
	f.T.Helper()
	tracer := exec.Command("strace", "-f", "-o", "/dev/null", "-e", "trace=connect", "-e", "inject=connect:error=ECONNREFUSED",
		"-p", strconv.Itoa(f.Nodes[0].PID()))
	messages, err := tracer.StderrPipe()
	if err := errors.Join(err, tracer.Start()); err != nil {
		f.T.Fatal(err)
	}
	defer func() {
		_ = tracer.Process.Signal(syscall.SIGTERM) // it lets the node go on
		_ = tracer.Wait()
	}()
	if line, _ := bufio.NewReader(messages).ReadString('\n'); !strings.Contains(line, "attached") {
		f.T.Fatalf("strace: %s", line)
	}
	if err := f.Nodes[2].Stop(); err != nil {
		f.T.Fatal(err)
	}
	w.startInZone(2, "c")
	f.Ready(2)
	w.wants("RingkvNoConnection")
}

// takeAllConnections leaves Redis connections after WATCH, until the node refuses one.
func (w *alertWatch) takeAllConnections(n *fleet.Node) {
	t := w.f.T
	t.Helper()
	_, password := fleet.Credentials()
	for reply := "+OK\r\n"; reply == "+OK\r\n"; {
		conn, err := n.DialRedis(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n*2\r\n$5\r\nWATCH\r\n$1\r\nk\r\n", len(password), password)
		replies := bufio.NewReader(conn)
		for range 2 {
			if reply, err = replies.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.wants("RingkvRefusedConnections")
}

// drainZone makes n3 the third zone, and drains it until the alert fires. The command must warn of that.
func (w *alertWatch) drainZone() {
	f := w.f
	f.T.Helper()
	if err := f.Nodes[2].Stop(); err != nil {
		f.T.Fatal(err)
	}
	w.startInZone(2, "c")
	f.Ready(2)
	f.Eventually("n3 has its zone", func() bool { return w.prometheus.firing("RingkvMissingZone") == nil })
	if out := f.Ringkv("drain", "n3"); !strings.Contains(out, "warning: The cluster would not survive the loss of zone a or b.") {
		f.T.Errorf("drain printed:\n%s", out)
	}
	w.wants("RingkvVitalZone")
	f.Ringkv("drain", "n3", "--undo")
}

// slowDown delays the fsyncs of a node by 200 ms while it gets writes, until the alerts fire.
func (w *alertWatch) slowDown(c *client.Client, p *fleet.Node) {
	t := w.f.T
	t.Helper()
	tracer := exec.Command("strace", "-f", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=200000",
		"-p", strconv.Itoa(p.PID()))
	if err := tracer.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = tracer.Process.Signal(syscall.SIGTERM) // it lets the node go on
		_ = tracer.Wait()
	}()
	for _, alert := range []string{"RingkvSlowFsync", "RingkvNodeSick"} {
		for end := time.Now().Add(fleet.Patience); w.prometheus.firing(alert) == nil && time.Now().Before(end); {
			fill(t, c, 5)
		}
		w.wants(alert)
	}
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

// stopNodes stops one node after the other, until none answers.
func (w *alertWatch) stopNodes() {
	f := w.f
	f.T.Helper()
	f.Nodes[2].Kill()
	w.wantsSame("RingkvNodeDown")
	w.fired["RingkvNoLeader"] = true
	for seen := false; !seen; { // n1 takes a node for alive for 3 s after it has stopped to answer
		f.Ready(1)
		f.Nodes[1].Signal(syscall.SIGSTOP)
		f.Within(fleet.Patience, "a partition without a leader", func() bool {
			seen = seen || w.prometheus.firing("RingkvNoLeader") != nil
			return seen || w.prometheus.firing("RingkvNoQuorum") != nil
		})
		if !seen { // Prometheus or this test were too late
			f.Nodes[1].Signal(syscall.SIGCONT)
		}
	}
	w.wantsSame("RingkvNoQuorum")
	w.wantsSame("RingkvNoMetadataQuorum")
	w.refusedWrite()
	w.damageTables(f.ClientOf(0))

	f.Nodes[0].Kill()
	f.Nodes[1].Kill()
	w.wants("RingkvNoNodeAnswers")
}

// refusedWrite has n1 refuse a write, as it does once it knows that no leader is left.
func (w *alertWatch) refusedWrite() {
	n1 := w.f.Nodes[0]
	w.f.T.Helper()
	w.f.Eventually("n1 refuses a write", func() bool {
		r, err := http.NewRequestWithContext(w.f.T.Context(), http.MethodPut, n1.URL("/v1/kv/fill/1?timeout=500ms"), http.NoBody)
		if err != nil {
			w.f.T.Fatal(err)
		}
		resp, err := n1.HTTPClient(time.Minute).Do(r)
		if err != nil {
			w.f.T.Fatal(err)
		}
		_ = resp.Body.Close()
		return resp.StatusCode == http.StatusServiceUnavailable
	})
	w.wants("RingkvRefusedWrites")
}

// damageTables flips a bit and zeroes a sector in each table of n1 that has several values of storeTables, and has n1 find that. Without
// the other nodes it cannot replace the replica. It logs the key.
func (w *alertWatch) damageTables(own *client.Client) {
	t := w.f.T
	t.Helper()
	flipped := 0
	_ = filepath.WalkDir(w.f.Nodes[0].Dir, func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Ext(path) != ".sst" {
			return nil
		}
		b, err := os.ReadFile(path)
		at := bytes.Index(b, damagedValue[:600])
		if err != nil || at < 0 {
			return err
		}
		// The metadata follows the last value. If the sector reached it, n1 could not check the token of Prometheus without a leader.
		last := bytes.LastIndex(b, damagedValue)
		if last < at+4*rot.SectorBytes {
			return nil
		}
		flipped++
		return errors.Join(rot.Sector.File(path, at), rot.Bit.File(path, last))
	})
	if flipped == 0 {
		t.Fatal("no table has several of the values")
	}
	for i := range storedValues {
		_, _ = own.Get(t.Context(), fmt.Sprintf("rotting/%d", i), client.Stale()) // one of them is damaged
	}
	w.wants("RingkvDamagedReplicas")

	path := filepath.Join(t.TempDir(), "report.tar.gz")
	w.f.Ringkv("doctor", path, "--timeout", "3s")
	log := unpackReport(t, path)["n1/log.txt"]
	if !strings.Contains(log, "path=/v1/kv/#") || strings.Contains(log, "rotting/") || strings.Contains(log, fmt.Sprintf("%x", "rotting/")) {
		t.Errorf("a bug report should have marks for the keys that n1 has logged:\n%s", log)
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
