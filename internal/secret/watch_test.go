package secret_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// TestWatch changes the file of a running node. Only contents that can be used are taken over, and the log says why others are not.
func TestWatch(t *testing.T) {
	old, next := secret.New(), secret.New()
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.secret")
	write := func(text string, mode os.FileMode) {
		t.Helper()
		_ = os.Remove(path)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		var log testlog.Log
		changes := 0
		keys := secret.NewKeys([]secret.Secret{old}, nil, time.Now)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		write(old.Line(), 0o600)
		running.Go(func() {
			keys.Watch(ctx, path, slog.New(slog.NewTextHandler(&log, nil)), func([]secret.Secret) { changes++ })
		})
		for _, step := range []struct {
			name  string
			do    func()
			first secret.Secret
			says  string // by the log; "": nothing
		}{
			{"unchanged", func() {}, old, ""},
			{"cut off", func() { write(old.Line()[:30], 0o600) }, old, "copy the file again"},
			{"readable by others", func() { write(next.Line(), 0o644) }, old, "chmod 600"},
			{"missing", func() { _ = os.Remove(path) }, old, "copy it from another node"},
			{"mended", func() { write(old.Line()+"\n# the same", 0o600) }, old, "can be used again"},
			{"replaced", func() { write(next.Line(), 0o600) }, next, "took over"},
			{"a link to another file, as Kubernetes makes them", func() {
				if err := os.WriteFile(filepath.Join(dir, "data"), []byte(old.Line()), 0o600); err != nil {
					t.Fatal(err)
				}
				_ = os.Remove(path)
				if err := os.Symlink("data", path); err != nil {
					t.Fatal(err)
				}
			}, old, "took over"},
		} {
			step.do()
			time.Sleep(20 * time.Second)
			synctest.Wait()
			if keys.Secrets()[0] != step.first {
				t.Errorf("%s: the node uses the wrong secret", step.name)
			}
			unusable := slices.Contains([]string{"cut off", "readable by others", "missing"}, step.name)
			if err := keys.Err(); (err != nil) != unusable {
				t.Errorf("%s: Err returns %v", step.name, err)
			}
			if text := log.Take(); !strings.Contains(text, step.says) || strings.Count(text, "\n") > 1 || (step.says == "") != (text == "") {
				t.Errorf("%s: the log says %q, want one line with %q", step.name, text, step.says)
			}
		}
		if changes != 2 {
			t.Errorf("%d changes, want 2", changes)
		}
		cancel()
		running.Wait()
	})
}
