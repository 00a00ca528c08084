package archive

import (
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
)

// maxRefusal is how long an archiver waits for credentials that work. Then it ends, because only a restart replaces
// a bucket's keys, and the copy of the secret that systemd gives a service. With the 10 s until that, the lag stays below the default --max-lag.
const maxRefusal = 30 * time.Second

// errRefused ends an archiver after maxRefusal.
var errRefused = fmt.Errorf("the credentials have not worked for %v", maxRefusal)

// refusals measures for how long the cluster or the target has refused the archiver's credentials, or the archiver their certificates.
// A missing permission does not count, because it can be granted without a restart.
type refusals struct {
	since time.Time // zero if the last request was not refused
}

// note takes the result of a request and returns it, after maxRefusal with errRefused.
func (r *refusals) note(err error) error {
	switch {
	case !errors.Is(err, api.ErrUnauthorized) && !errors.Is(err, target.ErrCredentials) && !errors.As(err, new(*tls.CertificateVerificationError)):
		r.since = time.Time{}
	case r.since.IsZero():
		r.since = time.Now()
	case time.Since(r.since) >= maxRefusal:
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}
