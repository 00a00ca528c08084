package target

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// mockProvider gives out credentials for an hour, which are due for a refresh after 48 minutes.
type mockProvider struct {
	credentials.Expiry
	down  bool
	asked int
}

func (p *mockProvider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

func (p *mockProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	p.asked++
	if p.down {
		return credentials.Value{}, errors.New("the provider is down")
	}
	v := credentials.Value{AccessKeyID: fmt.Sprint("key ", p.asked), Expiration: time.Now().Add(time.Hour)}
	p.SetExpiration(v.Expiration, credentials.DefaultExpiryWindow)
	return v, nil
}

func TestRoleOutlastsAFailedRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		provider := new(mockProvider)
		creds := credentials.New(&role{Provider: provider})
		for _, step := range []struct {
			after time.Duration
			down  bool
			want  string // "" for an error
			asked int
		}{
			{0, false, "key 1", 1},
			{50 * time.Minute, true, "key 1", 2},
			{time.Second, true, "key 1", 2},
			{9*time.Minute + 50*time.Second, true, "key 1", 3},
			{10 * time.Second, true, "", 4},
			{time.Second, false, "key 5", 5},
			{time.Minute, false, "key 5", 5},
		} {
			time.Sleep(step.after)
			provider.down = step.down
			v, err := creds.GetWithContext(nil)
			if v.AccessKeyID != step.want || (err != nil) != (step.want == "") || provider.asked != step.asked {
				t.Fatalf("%+v: %q, %v, after %d refreshes", step, v.AccessKeyID, err, provider.asked)
			}
		}
	})
}
