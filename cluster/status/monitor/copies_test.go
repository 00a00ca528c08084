package monitor

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/transfer"
)

func TestTimeLeftOfACopy(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		copy transfer.Copy
		want float64
	}{
		"nothing has arrived":     {transfer.Copy{Total: 64 * mib, Millis: 1000}, 0},
		"a low limit":             {transfer.Copy{Bytes: 60 * mib, Total: 64 * mib, Millis: 60_000}, 4 + 2},
		"a high limit":            {transfer.Copy{Bytes: 128 * mib, Total: 256 * mib, Millis: 1000}, 1 + 2},
		"the installation begins": {transfer.Copy{Bytes: 16 * mib, Total: 64 * mib, Millis: 1000, Installing: true}, 3},
	} {
		if got := secondsLeftOf(&c.copy); got != c.want {
			t.Errorf("%s: %v s left, want %v", name, got, c.want)
		}
	}
}
