package workload

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/serial"
)

// A transfer of 10 runs from time 2 to time 4. Every state has the right total.
func TestLedger(t *testing.T) {
	for name, c := range map[string]struct {
		outcome      serial.Outcome
		at           time.Duration
		times, moved int
		want         string
	}{
		"acknowledged":              {serial.Committed, 5, 1, 10, "<nil>"},
		"not yet acknowledged":      {serial.Committed, 3, 0, 0, "<nil>"},
		"unknown, and done":         {serial.Unknown, 5, 1, 10, "<nil>"},
		"unknown, and not done":     {serial.Unknown, 5, 0, 0, "<nil>"},
		"aborted":                   {serial.Aborted, 5, 0, 0, "<nil>"},
		"lost":                      {serial.Committed, 5, 0, 0, "is missing"},
		"doubled":                   {serial.Committed, 5, 2, 20, "2 times"},
		"unknown, and doubled":      {serial.Unknown, 5, 2, 20, "2 times"},
		"aborted, and done":         {serial.Aborted, 5, 1, 10, "reported as failed"},
		"before its beginning":      {serial.Committed, 1, 1, 10, "began at"},
		"only the money is doubled": {serial.Committed, 5, 1, 20, "a has 80, but its transfers make 90"},
	} {
		var l ledger
		transfer := l.begin("a", "b", 10, 2)
		l.end(transfer, c.outcome, 4)
		values := map[string][]byte{"a": fmt.Append(nil, openingBalance-c.moved), "b": fmt.Append(nil, openingBalance+c.moved)}
		if c.times > 0 {
			values[transfer.key] = fmt.Append(nil, c.times)
		}
		if err := l.compare([]string{"a", "b"}, values, c.at, c.at); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}
