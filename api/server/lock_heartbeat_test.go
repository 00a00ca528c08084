package server_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/storage/command"
)

// lateLocks answers when the wait of a request is over. It grants every lock but "held".
type lateLocks struct{ *fakeStore }

func (lateLocks) AcquireLock(_ context.Context, name []byte, r api.LockRequest, _ *command.IdempotencyKey) (api.Lock, error) {
	time.Sleep(r.Wait) // on synctest's clock
	if string(name) == "held" {
		return api.Lock{}, &api.LockHeldError{Holder: api.LockHolder{Owner: "w", TTLMs: 5}}
	}
	return api.Lock{Name: name, Owner: r.Owner, Token: 1, TTL: r.TTL}, nil
}

func askForLock(conn io.Writer, name, wait, heartbeat string) {
	body := `{"owner":"v","wait":"` + wait + `"}`
	fmt.Fprintf(conn, "POST /v1/locks/%s HTTP/1.1\r\nHost: x\r\n%s: %s\r\nContent-Length: %d\r\n\r\n%s", name, api.HeaderHeartbeat, heartbeat, len(body), body)
}

func TestWaitForALockGetsHeartbeatsOnRequest(t *testing.T) {
	bubble(t, server.Config{}, lateLocks{newFakeStore()}, func(t *testing.T, _ *server.Server, l *pipeListener) {
		conn := l.dial()
		defer conn.Close()
		in := bufio.NewReader(conn)
		for _, c := range []struct {
			name, wait, heartbeat string
			status, beats         int
			has                   string
		}{
			{"free", "61s", "true", 202, 12, `"token":1`},
			{"held", "11s", "true", 202, 2, `"status":423`},
			{"free", "4s", "true", 201, 0, `"token":1`},
			{"held", "4s", "true", 423, 0, `"status":423`},
			{"free", "61s", "", 201, 0, `"token":1`},
			{"held", "61s", "", 423, 0, `"status":423`},
		} {
			askForLock(conn, c.name, c.wait, c.heartbeat)
			resp, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			if err != nil || resp.StatusCode != c.status || strings.Index(string(body), "{") != c.beats || !strings.Contains(string(body), c.has) {
				t.Errorf("%+v: %d %q, %v", c, resp.StatusCode, body, err)
			}
		}
	})
}

func TestWaiterWithHeartbeatsLosesItsPlaceIfItHangsUp(t *testing.T) {
	store := newFakeStore()
	store.held = map[string]api.Lock{"m": {Name: []byte("m"), Owner: "w", Token: 1}}
	ended := make(chan error, 1)
	bubble(t, server.Config{}, &watchedLocks{fakeStore: store, ended: ended}, func(t *testing.T, _ *server.Server, l *pipeListener) {
		conn := l.dial()
		askForLock(conn, "m", "10m", "true")
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		time.Sleep(9*time.Minute + time.Second) // on synctest's clock
		hungUp := time.Now()
		if len(ended) > 0 {
			t.Errorf("the wait ended by itself")
		}
		conn.Close()
		if err := <-ended; !errors.Is(err, context.Canceled) || time.Since(hungUp) > 0 {
			t.Errorf("the wait ended %v later with %v", time.Since(hungUp), err)
		}
	})
}
