package transport_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

func TestLevelOfPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, newNetwork(), nil)
		synctest.Wait()
		if level := a.Level(3); level != feature.Oldest {
			t.Errorf("a node without a stream is at level %d, want %d", level, feature.Oldest)
		}
		if level := a.Level(2); level != feature.Newest {
			t.Errorf("the dialer has node 2 at level %d, want %d", level, feature.Newest)
		}
		if level := b.Level(1); level != feature.Newest {
			t.Errorf("the acceptor has node 1 at level %d, want %d", level, feature.Newest)
		}
	})
}

// A node adopts a higher cluster level during the handshake, before it reads anything else from the stream.
func TestLevelIsAdoptedInHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b *node
		var adopted atomic.Uint32
		net := newNetwork()
		cfg := net.config(2, "b")
		cfg.Adopt = func(level feature.Level) error {
			adopted.Store(uint32(level))
			b.SetClusterLevel(level)
			return nil
		}
		b = start(t, cfg)
		a := start(t, net.config(1, "a"))
		a.SetClusterLevel(feature.Newest)
		a.SetPeers(map[ring.NodeID]string{2: "b"})
		time.Sleep(5 * time.Second) // virtual time; longer than any pause between attempts
		if feature.Level(adopted.Load()) != feature.Newest || b.ClusterLevel() != feature.Newest {
			t.Errorf("node 2 adopted level %d, want %d", adopted.Load(), feature.Newest)
		}
		if !a.Peers()[0].Connected {
			t.Error("no new stream")
		}
	})
}

// A rising level breaks no stream: a call under way gets its answer, and everything sent afterwards arrives after the level.
func TestLevelRisesDuringCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b *node
		a, b := pair(t, newNetwork(), func(_, cfg *transport.Config) {
			cfg.Adopt = func(level feature.Level) error {
				time.Sleep(time.Second)
				b.SetClusterLevel(level)
				return nil
			}
			cfg.Handler = handlerFunc(func(_ context.Context, _ ring.NodeID, method uint8, _ []byte) (uint8, []byte) {
				if method == 2 {
					time.Sleep(3 * time.Second)
				}
				return 0, []byte{byte(b.ClusterLevel())}
			})
		})
		synctest.Wait()
		var early sync.WaitGroup
		early.Go(func() {
			if _, err := a.Call(t.Context(), 2, 2, nil); err != nil {
				t.Errorf("the call under way while the level rose: %v", err)
			}
		})
		synctest.Wait()
		a.SetClusterLevel(feature.Newest)
		if got, err := a.Call(t.Context(), 2, 1, nil); err != nil || got[0] != byte(feature.Newest) {
			t.Errorf("a later call found level %v, %v; want %d", got, err, feature.Newest)
		}
		early.Wait()
	})
}

// The level overtakes all that is queued: among it may be what needs the level.
func TestLevelOvertakesQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b *node
		net := newNetwork()
		a, b := pair(t, net, func(cfgA, cfgB *transport.Config) {
			cfgA.FrameBytes = 1000
			cfgB.Adopt = func(level feature.Level) error {
				b.SetClusterLevel(level)
				return nil
			}
			cfgB.Handler = handlerFunc(func(context.Context, ring.NodeID, uint8, []byte) (uint8, []byte) {
				return 0, []byte{byte(b.ClusterLevel())}
			})
		})
		synctest.Wait()
		resume := net.latest(t, "b").forward.stall()
		call(t.Context(), a, 2, make([]byte, 900)) // the writer has dequeued its frame
		synctest.Wait()
		var queued []<-chan outcome
		for range 3 {
			queued = append(queued, call(t.Context(), a, 2, make([]byte, 900)))
		}
		synctest.Wait()
		a.SetClusterLevel(feature.Newest)
		resume()
		synctest.Wait()
		for i, c := range queued {
			if o := ended(t, c); o.err != nil || o.body[0] != byte(feature.Newest) {
				t.Errorf("queued call %d found level %v, %v; want %d", i, o.body, o.err, feature.Newest)
			}
		}
	})
}

// A dialer gives up a stream that a build below the oldest level has accepted, even if it knows no cluster level yet.
func TestNoStreamToBuildBelowOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		ln := net.listen("b")
		serving := make(chan struct{})
		go func() {
			defer close(serving)
			for {
				conn, err := ln.Accept()
				if err != nil {
					return
				}
				r := bufio.NewReader(conn)
				if _, err := http.ReadRequest(r); err != nil {
					t.Error(err)
					return
				}
				_, _ = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nRingkv-Level: %d\r\n\r\n", feature.Oldest-1)
				go func() { _, _ = io.Copy(io.Discard, r) }()
			}
		}()
		a := start(t, net.config(1, "a"))
		a.SetPeers(map[ring.NodeID]string{2: "b"})
		synctest.Wait()
		if p := a.Peers()[0]; p.Connected || !strings.Contains(p.LastError, "start a newer build") {
			t.Errorf("connected %v, error %q", p.Connected, p.LastError)
		}
		_ = ln.Close()
		<-serving
	})
}

func TestNoStreamFromBuildBelowOldest(t *testing.T) {
	for name, level := range map[string]string{"no level": "", "the level before": fmt.Sprint(feature.Oldest - 1)} {
		synctest.Test(t, func(t *testing.T) {
			net := newNetwork()
			b := start(t, net.config(2, "b"))
			for _, cluster := range []feature.Level{0, feature.Oldest} {
				b.SetClusterLevel(cluster)
				resp, conn := handshake(t, net, func(h http.Header) { h.Set("Ringkv-Level", level) })
				defer conn.Close()
				if resp.StatusCode != http.StatusUpgradeRequired {
					t.Errorf("%s, at cluster level %d: %s", name, cluster, resp.Status)
				}
			}
		})
	}
}

func TestStreamIsRefusedUntilLevelIsAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := pair(t, newNetwork(), func(_, cfg *transport.Config) {
			cfg.Adopt = func(feature.Level) error { return errors.New("the disk is full") }
		})
		synctest.Wait()
		a.SetClusterLevel(feature.Newest)
		time.Sleep(5 * time.Second) // virtual time; longer than any pause between attempts
		if p := a.Peers()[0]; p.Connected || !strings.Contains(p.LastError, "the disk is full") {
			t.Errorf("connected %v, error %q", p.Connected, p.LastError)
		}
	})
}

// The previous release is accepted until the cluster level rises.
func TestOldBuildIsRefusedAtNextLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		b := start(t, net.config(2, "b"))
		b.SetClusterLevel(feature.Oldest)
		old := func(h http.Header) { h.Set("Ringkv-Level", fmt.Sprint(feature.Oldest)) }
		resp, conn := handshake(t, net, old)
		defer conn.Close()
		if resp.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("at the oldest level: %s", resp.Status)
		}
		b.SetClusterLevel(feature.Newest)
		if _, err := io.Copy(io.Discard, conn); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			t.Fatalf("the stream of the old build ended with %v", err)
		}
		resp, again := handshake(t, net, old)
		defer again.Close()
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusUpgradeRequired || !strings.Contains(string(body), "start a newer build") {
			t.Errorf("at the newest level: %s %s", resp.Status, body)
		}
		if level := resp.Header.Get("Ringkv-Cluster-Level"); level != fmt.Sprint(feature.Newest) {
			t.Errorf("the refusal has level %q, want %d", level, feature.Newest)
		}
	})
}

func TestTooOldBuildIsNotified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported atomic.Uint32
		_, b := pair(t, newNetwork(), func(cfg, _ *transport.Config) {
			cfg.Adopt = func(level feature.Level) error {
				reported.Store(uint32(level))
				return errors.New("too old")
			}
		})
		b.SetClusterLevel(feature.Newest + 1)
		time.Sleep(5 * time.Second)
		if got := feature.Level(reported.Load()); got != feature.Newest+1 {
			t.Errorf("Adopt got level %d, want %d", got, feature.Newest+1)
		}
	})
}

// A node of another cluster may have the former address of a member. Its cluster level is ignored.
func TestLevelOfOtherClusterIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		cfg := net.config(1, "a")
		cfg.Adopt = func(level feature.Level) error {
			t.Errorf("Adopt was called with level %d", level)
			return errors.New("too old")
		}
		a := start(t, cfg)
		other := net.config(2, "b")
		other.Identity = func() transport.Identity { return transport.Identity{Cluster: "c2", Node: 2} }
		start(t, other).SetClusterLevel(feature.Newest + 1)
		if code, _, err := get(t, a, "http://b/any"); code != http.StatusUpgradeRequired || err != nil {
			t.Errorf("got %d %v, want a refusal", code, err)
		}
	})
}

// A node asks for the level before it asks to join. If the cluster is too new for its build, it must stop, and not ask for ever.
func TestAskClusterLevelReportsNewerCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		var reported feature.Level
		cfg := net.config(1, "a")
		cfg.Identity = func() transport.Identity { return transport.Identity{} }
		cfg.Adopt = func(level feature.Level) error {
			reported = level
			return errors.New("too old")
		}
		a := start(t, cfg)
		start(t, net.config(2, "b")).SetClusterLevel(feature.Newest + 1)
		if _, err := a.AskClusterLevel(t.Context(), "b", "c2"); err == nil || reported != 0 {
			t.Errorf("another cluster: %v, and Adopt got level %d; want an error and no level", err, reported)
		}
		if _, err := a.AskClusterLevel(t.Context(), "b", "c1"); err == nil || reported != feature.Newest+1 {
			t.Errorf("%v, and Adopt got level %d; want an error and level %d", err, reported, feature.Newest+1)
		}
	})
}

func TestAskClusterLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		a, b := start(t, net.config(1, "a")), start(t, net.config(2, "b"))
		for _, want := range []feature.Level{0, 1, feature.Newest} {
			b.SetClusterLevel(want)
			if got, err := a.AskClusterLevel(t.Context(), "b", "c1"); got != want || err != nil {
				t.Errorf("level %d, %v; want %d", got, err, want)
			}
		}
		if got, err := a.AskClusterLevel(t.Context(), "b", "c2"); err == nil {
			t.Errorf("took level %d from another cluster", got)
		}
	})
}
