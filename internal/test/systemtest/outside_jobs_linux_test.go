package systemtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestHealthTellsOfFilesThatKeepFailing breaks the secret file, the certificate, the audit log and standard error of a running node. It
// mostly waits: a job counts as failing after a minute.
func TestHealthTellsOfFilesThatKeepFailing(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	dir := t.TempDir()
	secretFile, cert, key, audit := filepath.Join(dir, "secret"), filepath.Join(dir, "crt"), filepath.Join(dir, "key"), filepath.Join(dir, "audit")
	outside := company{[]secret.Secret{secret.New()}}
	outside.writeCertificate(t, cert, key)
	secrets, err := os.ReadFile(fleet.SecretFile())
	if err = errors.Join(err, os.WriteFile(secretFile, secrets, 0o600), os.Symlink("/dev/full", audit)); err != nil {
		t.Fatal(err)
	}
	f := newSecuredFleet(t, 1)
	n := f.Nodes[0]
	cmd := n.Serve("--partitions", "1", "--secret-file", secretFile, "--tls-cert", cert, "--tls-key", key, "--audit-log", audit)
	cmd.Stderr = fullPipe(t)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	f.Ready(0)
	c := f.Client()
	defer c.Close()
	wantFailing := func(want ...string) {
		t.Helper()
		f.Within(3*time.Minute, strings.Join(want, " "), func() bool {
			health, err := c.Health(t.Context())
			var got []string
			for _, p := range health.Problems {
				if p.Code == "job_failing" {
					got = append(got, p.Summary)
				}
			}
			return err == nil && slices.Equal(got, want)
		})
	}
	_, err = c.CreateToken(t.Context(), api.TokenRequest{Name: "audited", Monitor: true})
	if err = errors.Join(err, os.Truncate(secretFile, 30), os.Truncate(cert, 100)); err != nil {
		t.Fatal(err)
	}
	const log = "The writing of the log keeps failing on n1."
	wantFailing("The reading of the HTTPS certificate keeps failing on n1.", "The reading of the secret file keeps failing on n1.",
		"The writing of the audit log keeps failing on n1: it lacks disk space.", log)
	if want := `name="audit_log"`; !strings.Contains(n.Metrics(), want) {
		t.Errorf("no metric has %s", want)
	}
	outside.writeCertificate(t, cert, key)
	if err := errors.Join(os.WriteFile(secretFile, secrets, 0o600), os.Remove(audit)); err != nil {
		t.Fatal(err)
	}
	wantFailing(log)
	if lines, err := os.ReadFile(audit); err != nil || !strings.Contains(string(lines), `"action":"lines lost","lines":1}`) {
		t.Errorf("the new audit log has %q, %v", lines, err)
	}
}
