package server_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/backup/backups"
)

// fakeBackups has backups without an end, and reads restores to theirs.
type fakeBackups struct {
	ended chan error // why a backup or restore has ended
	began time.Time
	took  time.Duration
}

func newFakeBackups() *fakeBackups { return &fakeBackups{ended: make(chan error, 1)} }

func (b *fakeBackups) end(err error) {
	b.took = time.Since(b.began)
	b.ended <- err
}

func (b *fakeBackups) Backup(_ context.Context, _ []byte, start func() io.Writer) error {
	b.began = time.Now()
	w := start()
	for {
		if _, err := w.Write(make([]byte, 1<<20)); err != nil {
			b.end(err)
			return err
		}
	}
}

func (b *fakeBackups) Restore(_ context.Context, backup io.Reader, _ backups.RestoreOptions) (api.Restored, error) {
	b.began = time.Now()
	_, err := io.Copy(io.Discard, backup)
	b.end(err)
	if err != nil {
		return api.Restored{}, errors.Join(api.ErrUnavailable, err)
	}
	return api.Restored{Keys: 3}, nil
}

func (b *fakeBackups) Import(ctx context.Context, backup io.Reader, opts backups.ImportOptions) (api.Restored, error) {
	done, err := b.Restore(ctx, backup, backups.RestoreOptions{})
	done.Skipped = uint64(len(opts.Prefix)*10 + len(opts.Into))
	return done, err
}

func (b *fakeBackups) GiveUpRestore(context.Context, string) error { return nil }
func (b *fakeBackups) Restoring() bool                             { return false }

// TestStalledBackupsEnd lets a client take or send nothing. After a minute the node must have given up.
func TestStalledBackupsEnd(t *testing.T) {
	for name, request := range map[string]string{
		"backup":  "POST /v1/admin/backup HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n",
		"restore": "POST /v1/admin/restore HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nringkv",
	} {
		t.Run(name, func(t *testing.T) {
			b := newFakeBackups()
			bubble(t, server.Config{}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
				b.ended = make(chan error, 1) // of this bubble
				conn := l.dial()
				defer conn.Close()
				if _, err := io.WriteString(conn, request); err != nil {
					t.Fatal(err)
				}
				if err := <-b.ended; !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("ended with %v", err)
				}
				if b.took < 59*time.Second || b.took > 62*time.Second {
					t.Errorf("ended after %v, want a minute", b.took)
				}
			}, server.WithBackups(b))
		})
	}
}

func TestRestoreParameters(t *testing.T) {
	for query, want := range map[string]string{
		"":                         `{"keys":3,"bytes":0}`,
		"?prefix=&into=":           `"code":"invalid_request"`,
		"?prefix=":                 `"code":"invalid_request"`,
		"?prefix=&into=newer/":     `{"keys":3,"bytes":0,"skipped":6}`,
		"?prefix=old/&into=newer/": `{"keys":3,"bytes":0,"skipped":46}`,
		"?prefix=old/":             `{"keys":3,"bytes":0,"skipped":44}`, // under the same names
		"?into=newer/":             `{"keys":3,"bytes":0,"skipped":6}`,
		"?prefix=old/&effects=a/&effects=b&ignore_groups": `"skipped":44`,
		"?prefix=old/&effects=a/&effects=":                `is empty: give a prefix"`,
		"?cursor=1":                                       `"code":"invalid_request"`,
	} {
		s := newServer(t, server.Config{}, newFakeStore(), server.WithBackups(newFakeBackups()))
		resp := do(t, s, call{method: http.MethodPost, target: "/v1/admin/restore" + query, body: "backup"}).Body.String()
		if !strings.Contains(resp, want) {
			t.Errorf("%q: %s, want %s", query, resp, want)
		}
	}
}
