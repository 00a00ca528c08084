package systemtest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
	"github.com/ringkv/ringkv/internal/test/rot"
)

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
