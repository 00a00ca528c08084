package serve

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestAwaitOwnName shows how long a node waits for its name, and for what.
func TestAwaitOwnName(t *testing.T) {
	const here, elsewhere = "10.0.0.7", "10.0.0.6"
	for name, test := range map[string]struct {
		missing time.Duration // the name resolves after this time
		stale   time.Duration // and until then to another machine
		want    time.Duration // when the node starts
		err     string
	}{
		"at once":                            {},
		"the name is new":                    {missing: 5 * time.Second, want: 5 * time.Second},
		"the name had another address":       {stale: 3 * time.Second, want: 3 * time.Second},
		"new, then of another address":       {missing: 5 * time.Second, stale: 8 * time.Second, want: 8 * time.Second},
		"late, then of another address":      {missing: time.Minute, stale: time.Minute + 8*time.Second, want: time.Minute + 8*time.Second},
		"the name is that of a router":       {stale: time.Hour, want: staleTimeout},
		"the name is wrong: the flag helps":  {missing: time.Hour, want: nameTimeout, err: "--advertise db.test: other nodes cannot find this node"},
		"the name is wrong: the cause helps": {missing: time.Hour, want: nameTimeout, err: "no such host; correct the name, or use an IP address"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				w := nameWaiter{log: slog.New(slog.DiscardHandler), local: func() ([]net.Addr, error) {
					return []net.Addr{&net.IPNet{IP: net.ParseIP(here), Mask: net.CIDRMask(24, 32)}}, nil
				}}
				w.lookup = func(_ context.Context, host string) ([]string, error) {
					switch waited := time.Since(start); {
					case waited < test.missing:
						return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
					case waited < test.stale:
						return []string{elsewhere}, nil
					default:
						return []string{elsewhere, here}, nil
					}
				}
				err := w.await(t.Context(), ownName{"--advertise", "db.test"})
				if waited := time.Since(start); waited != test.want {
					t.Errorf("waited %v, want %v", waited, test.want)
				}
				if test.err == "" && err != nil || test.err != "" && (err == nil || !strings.Contains(err.Error(), test.err)) {
					t.Errorf("error %v, want %q", err, test.err)
				}
			})
		})
	}
}

// TestStopWhileWaitingForName shows that SIGTERM ends the wait.
func TestStopWhileWaitingForName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w := nameWaiter{log: slog.New(slog.DiscardHandler), lookup: func(context.Context, string) ([]string, error) {
			return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
		}}
		start := time.Now()
		if err := w.await(ctx, ownName{"--http", "db.test"}); err != ctx.Err() || err == nil || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

func TestOwnNames(t *testing.T) {
	for name, test := range map[string]struct {
		cfg  Config
		want []ownName
	}{
		"addresses":     {cfg: Config{HTTP: "127.0.0.1:1", Peer: "[::1]:2", Gossip: ":3", Advertise: "10.0.0.1"}},
		"a pod":         {cfg: Config{HTTP: "0.0.0.0:1", Peer: "0.0.0.0:2", Gossip: "0.0.0.0:3", Advertise: "n1"}, want: []ownName{{"--advertise", "n1"}}},
		"listens on it": {cfg: Config{HTTP: "db1:1", Peer: "db1:2", Gossip: "db2:3"}, want: []ownName{{"--http", "db1"}, {"--gossip", "db2"}}},
	} {
		if got := test.cfg.ownNames(); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
