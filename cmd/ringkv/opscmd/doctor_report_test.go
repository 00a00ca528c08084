package opscmd

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestReportTellsAGatewayFromANode(t *testing.T) {
	for want, body := range map[string]any{
		"429 Too Many Requests":        map[string]string{"code": "900800"},
		api.ErrTooManyRequests.Error(): api.NewProblem(api.ErrTooManyRequests, false),
	} {
		testnet.Run(t, want, func(t *testing.T) {
			server := testnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusTooManyRequests)
				_ = json.NewEncoder(w).Encode(body)
			}))
			r := newReport(nil, "", time.Minute, 0)
			r.http.Transport = testnet.Transport(t)
			defer r.close()
			if _, err := r.get(t.Context(), server.Listener.Addr().String(), api.PathMetrics); err == nil || !strings.HasSuffix(reasonOf(err), want) {
				t.Errorf("%v, want the reason %q", err, want)
			}
		})
	}
}
