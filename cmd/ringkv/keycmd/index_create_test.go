package keycmd

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// lateContext has reached its deadline, but ends only with the Context in it.
type lateContext struct{ context.Context } //nolint:containedctx // it is a Context

func (lateContext) Deadline() (time.Time, bool) { return time.Now(), true }

// The command would add the advice for an outage to a *client.Error.
func TestTimeoutOfAWaitNamesTheProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		last := &api.IndexStatus{Index: api.Index{Name: "x"}, Building: map[string]int{"n1": 40}}
		err := explainWait(lateContext{ctx}, &client.Error{Outcome: api.Committed, Err: os.ErrDeadlineExceeded}, last)
		if errors.As(err, new(*client.Error)) || !strings.HasPrefix(err.Error(), "stopped waiting while x is building: n1 40%") {
			t.Error(err)
		}
	})
}
