package archive

import (
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
)

// maxRefusal is how long an archiver waits for its files to get credentials that work. Then it ends, because systemd gives a service
// a copy of the secret, which only a restart replaces. With the 10 s until that, the lag stays below the default --max-lag.
const maxRefusal = 30 * time.Second

// errRefused ends an archiver after maxRefusal.
var errRefused = fmt.Errorf("the credentials have not worked for %v", maxRefusal)

// refusals measures for how long the cluster has refused the archiver's token, or the archiver the cluster's certificates.
type refusals struct {
	since time.Time // zero if the last request was not refused
}

// note takes the result of a request and returns it, after maxRefusal with errRefused.
func (r *refusals) note(err error) error {
	switch {
	case !errors.Is(err, api.ErrUnauthorized) && !errors.As(err, new(*tls.CertificateVerificationError)):
		r.since = time.Time{}
	case r.since.IsZero():
		r.since = time.Now()
	case time.Since(r.since) >= maxRefusal:
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}
