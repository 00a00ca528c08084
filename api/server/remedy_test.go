package server_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
)

// The link in a problem's type leads nowhere, so a problem that a retry does not end must say its remedy.
func TestProblemsSayTheirRemedy(t *testing.T) {
	for cause, remedy := range map[error]string{
		api.ErrRestoring:      "send the same backup again",
		api.ErrSuspended:      "Use the addresses of the cluster that takes over",
		api.ErrDiskFull:       "Enlarge the disks",
		api.ErrOtherHistory:   "begin a new archive",
		api.ErrLockLost:       "Stop the work",
		api.ErrUnknownOutcome: "only if it has a condition",
		&api.TxnError{Txn: "t1", Err: api.ErrUnknownOutcome}: "Ask /v1/txn/t1 for the outcome",
	} {
		store := newFakeStore()
		store.before = func(context.Context, string) error { return cause }
		w := do(t, newServer(t, server.Config{}, store), call{method: "PUT", target: "/v1/kv/k", body: "v"})
		var p api.Problem
		if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || !strings.Contains(p.Detail, remedy) {
			t.Errorf("%v: the detail is %q, and lacks %q: %v", cause, p.Detail, remedy, err)
		}
	}
}
