//go:build unix

package wholetest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

func (w *world) backupFile() []byte {
	stream, err := w.nodes[0].admin.Backup(w.within(time.Minute), "")
	w.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	w.must(err)
	return file
}

// withRefusingSites plays with a standby, and with a cluster whose restore was interrupted. why is part of the text of their refusals.
func withRefusingSites(t *testing.T, play func(t *testing.T, site *world, why string)) {
	for name, why := range map[string]string{"standby": "is a standby", "restore": "being restored"} {
		t.Run(name, func(t *testing.T) {
			playScript(t, suspensionShape(1, 1, 2), func(w *world) {
				file, site := w.backupFile(), w.newSite(1, 1, 2)
				defer site.end()
				if c := site.nodes[0].admin; name == "standby" {
					step := api.StandbyStep{To: api.StandbyPoint{Cursor: "a", Time: time.Now()}}
					_, err := c.LoadStandby(w.within(time.Minute), step, bytes.NewReader(file))
					w.must(err)
				} else if _, err := c.Restore(w.within(time.Minute), bytes.NewReader(file[:len(file)-10])); err == nil {
					w.fail("a backup that was cut off is restored")
				}
				w.pass(time.Second)
				play(t, site, why)
			})
		})
	}
}

// wantRestoring requires that a request gets 503 "restoring" at once.
func (w *world) wantRestoring(t *testing.T, method, path, body string) {
	began := time.Now()
	resp, err := w.newPlainClient(1, w.nodes[0]).send(w.within(time.Minute), method, path, []byte(body))
	w.must(err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	w.must(err)
	took := time.Since(began)
	if resp.StatusCode != http.StatusServiceUnavailable || !bytes.Contains(answer, []byte(`"code":"restoring"`)) || took > time.Second {
		t.Errorf("%s %s %s, after %v: %d %s", method, path, body, took.Round(time.Second), resp.StatusCode, answer)
	}
}

func TestTransactionsAreRefusedAsRestoring(t *testing.T) {
	withRefusingSites(t, func(t *testing.T, site *world, _ string) {
		for _, op := range []string{`{"op":"put","key":"k","value":"v"}`, `{"op":"get","key":"k"}`, `{"op":"list","prefix":"{k}/"}`} {
			site.wantRestoring(t, http.MethodPost, api.PathTxn, `{"then":[`+op+`]}`)
		}
	})
}

func TestLockHoldersAreRefusedAsRestoring(t *testing.T) {
	withRefusingSites(t, func(t *testing.T, site *world, _ string) {
		site.wantRestoring(t, http.MethodPut, "/v1/locks/l?token=5", "")
		site.wantRestoring(t, http.MethodDelete, "/v1/locks/l?token=5", "")
	})
}

func TestRedisCommandsAreRefusedAsRestoring(t *testing.T) {
	withRefusingSites(t, func(t *testing.T, site *world, why string) {
		for _, command := range []string{"GET k", "MGET k l", "SET k v", "SCAN 0"} {
			conn, err := site.desk.Dial(site.within(time.Minute), site.nodes[0].addr(redisPort))
			site.must(err)
			args := strings.Fields(command)
			_, _ = fmt.Fprintf(conn, "*%d\r\n", len(args))
			for _, arg := range args {
				_, _ = fmt.Fprintf(conn, "$%d\r\n%s\r\n", len(arg), arg)
			}
			if reply, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(reply, why) {
				t.Errorf("%s: %q, want %q", command, reply, why)
			}
			_ = conn.Close()
		}
	})
}

// The clients of an old site may retry for days. Their requests must not keep its logs, its archiver and its other standbys busy.
func TestRefusedWritesLeaveASuspendedClusterIdle(t *testing.T) {
	playScript(t, suspensionShape(1, 1, 2), func(w *world) {
		number := func() uint64 {
			file, err := backupfile.NewArchiveReader(bytes.NewReader(w.backupFile()))
			w.must(err)
			file.Close()
			return file.Header.Number
		}
		w.suspend()
		w.pass(time.Second)
		c, before := w.newPlainClient(1, w.nodes[0]), number()
		const each = 100
		for i := range each {
			if c.put(w.within(patience), "k") || c.transfer(w.within(patience), fmt.Sprint("a", i), fmt.Sprint("b", i)) {
				w.fail("a write has succeeded")
			}
		}
		if entries := number() - before; entries > each/10 {
			t.Errorf("%d refused puts and %d refused transfers have added %d log entries", each, each, entries)
		}
	})
}

// The first attempt is refused, so nothing was done.
func TestWaitingAcquisitionWithAKeyIsRefusedAsSuspended(t *testing.T) {
	playScript(t, suspensionShape(1, 1, 2), func(w *world) {
		w.suspend()
		c := w.newPlainClient(1, w.nodes[0])
		req, err := http.NewRequestWithContext(w.within(time.Minute), http.MethodPost, c.url+"/v1/locks/l", strings.NewReader(`{"owner":"o","wait":"2s"}`))
		w.must(err)
		req.Header.Set(api.HeaderIdempotencyKey, "once")
		resp, err := c.transport.RoundTrip(req)
		w.must(err)
		defer resp.Body.Close()
		if answer, _ := io.ReadAll(resp.Body); !bytes.Contains(answer, []byte(`"code":"suspended"`)) {
			t.Errorf("got %d %s", resp.StatusCode, answer)
		}
	})
}
