package target

import (
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// rolePause is the time after a failed refresh in which requests use the old credentials without waiting for another attempt.
const rolePause = 30 * time.Second

// role keeps the credentials of a provider until they expire. The library refreshes them when a fifth of their lifetime is left, and would
// fail every request if that does not work. The library's lock guards the fields.
type role struct {
	credentials.Provider
	last    credentials.Value
	retryAt time.Time // zero unless the last refresh has failed
}

// IsExpired implements credentials.Provider. It reports whether a refresh is due.
func (r *role) IsExpired() bool {
	if r.retryAt.IsZero() {
		return r.Provider.IsExpired()
	}
	now := time.Now()
	return !now.Before(r.retryAt) || !now.Before(r.last.Expiration)
}

// RetrieveWithCredContext implements credentials.Provider.
func (r *role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	fresh, err := r.Provider.RetrieveWithCredContext(cc)
	if err == nil {
		r.last = fresh
		r.retryAt = time.Time{}
		return fresh, nil
	}
	r.retryAt = time.Now().Add(rolePause)
	if time.Now().Before(r.last.Expiration) {
		return r.last, nil
	}
	return credentials.Value{}, err
}
