package systemtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestDoctor plants keys, values, tokens and secrets in a cluster, also in its logs, and looks for them in the file for a bug report.
func TestDoctor(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := newSecuredFleet(t, 3)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	c := f.Client()
	t.Cleanup(func() { _ = c.Close() })
	planted := []string{"planted-key", "planted-value", "planted-lock", "planted-owner", fmt.Sprintf("%x", "planted-")}
	if _, err := c.Put(t.Context(), "planted-key", []byte("planted-value")); err != nil {
		t.Fatal(err)
	}
	f.Ringkv("lock", "planted-lock", "--owner", "planted-owner", "--", "true")
	token, err := f.Command(t.Context(), f.Nodes[:1], "token", "create", "planted-key", "--read", "planted-key").Output()
	if err != nil {
		t.Fatal(err)
	}
	secrets, err := secret.Read(fleet.SecretFile())
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(fleet.SecretFile())
	if err != nil {
		t.Fatal(err)
	}
	planted = append(planted, strings.TrimSpace(string(token)), secrets[0].Operator(), strings.TrimSpace(string(text)))

	f.Nodes[2].Kill()
	for i := range 2 {
		asked := f.ClientOf(i)
		f.Eventually("health names the dead node", func() bool {
			health, err := asked.Health(t.Context())
			return err == nil && strings.HasPrefix(health.Summary, "n3 ")
		})
	}
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	out := f.Ringkv("doctor", path, "--profile", "1s")
	t.Log(out)
	for _, want := range []string{"n1 ", "goroutines", " lines)", "n3 ", "no answer: ", "no values, keys, tokens or secrets"} {
		if !strings.Contains(out, want) {
			t.Errorf("it does not say %q", want)
		}
	}
	files := unpackReport(t, path)
	for _, name := range []string{"README.txt", "cluster.json", "stats.json", "moves.json", "errors.txt"} {
		if len(files[name]) == 0 {
			t.Errorf("no %s", name)
		}
	}
	for name, want := range map[string]string{
		"node.json": `"partitions": "64"`, "log.txt": "node is up", "metrics.txt": "ringkv_build_info", "health.json": `"summary":"n3 `, "goroutines.txt": "goroutine profile", "ready.txt": "",
		"memory.pprof": "\x1f\x8b", "cpu.pprof": "\x1f\x8b",
	} {
		for _, node := range []string{"n1/", "n2/"} {
			if !strings.Contains(files[node+name], want) {
				t.Errorf("%s%s lacks %q:\n%s", node, name, want, fleet.Tail(files[node+name], 10))
			}
		}
	}
	for name, text := range files {
		for _, word := range planted {
			if strings.Contains(text, word) {
				t.Errorf("%s has %q", name, word)
			}
		}
	}
	if _, err := f.Command(t.Context(), f.Nodes[:1], "doctor", path).CombinedOutput(); err == nil {
		t.Error("it has replaced a file")
	}
}

// unpackReport returns the files of a report by name.
func unpackReport(t *testing.T, path string) map[string]string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	zipped, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for archive := tar.NewReader(zipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		text, readErr := io.ReadAll(archive)
		if err = errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		files[strings.TrimPrefix(header.Name, "ringkv-doctor/")] = string(text)
	}
}
