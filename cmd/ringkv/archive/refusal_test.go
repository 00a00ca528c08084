package archive_test

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

// TestLastingRefusalEndsTheArchiver shows that systemd gets to start it with a new copy of the secret, but not for a short refusal.
func TestLastingRefusalEndsTheArchiver(t *testing.T) {
	for _, refusal := range []error{api.ErrUnauthorized, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}} {
		inWorld(t, func(t *testing.T, w *world) {
			refuse := func(d time.Duration) {
				w.cluster.change(func() { w.cluster.refusal = refusal })
				w.pass(d)
				w.cluster.change(func() { w.cluster.refusal = nil })
			}
			p := w.start()
			for range 3 {
				w.work(3)
				refuse(25 * time.Second)
			}
			if w.work(3); p.exit() != nil {
				t.Fatalf("after short refusals: %v", p.exit())
			}
			w.isCurrent()
			refuse(40 * time.Second)
			wantError(t, p.exit(), refusal, "the credentials have not worked for 30s")
		})
	}
}
