package cluster

import (
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
)

// rosterAt returns two ready nodes of a cluster that stays at a feature level.
func rosterAt(t *testing.T, level feature.Level) *roster {
	t.Helper()
	r := newRoster(t, 2)
	s := r.firstState(2)
	s.Nodes[0].Incarnation, s.Nodes[1].Incarnation = 1, 1 // they have run an older build, so the level does not rise at once
	r.foundAt(s, level)
	r.start(1, 2)
	r.awaitReady()
	return r
}

// TestReservationDelaysWrites: a write waits until the release, or until the limit. The next reservation finds it. Reads and other keys
// do not wait.
func TestReservationDelaysWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, reserved := rosterAt(t, feature.Oldest), [][]byte{[]byte("k")}
		time.Sleep(5 * time.Second) // leaders move to their places
		for _, n := range r.running {
			for _, held := range []time.Duration{300 * time.Millisecond, time.Hour} {
				p, err := n.Partition(reserved[0])
				r.must("partition", err)
				_, release, err := n.ReserveKeys(t.Context(), p, reserved)
				r.must("reserve", err)
				began, timer := time.Now(), time.AfterFunc(held, release)
				var writing sync.WaitGroup
				writing.Go(func() {
					_, _, err := n.Write(t.Context(), keys.Write{Key: reserved[0], Value: []byte(held.String())})
					if took := time.Since(began); err != nil || (took-min(held, time.Second)).Abs() > 200*time.Millisecond {
						t.Errorf("held for %v: the write took %v, with error %v", held, took, err)
					}
				})
				_, _, err = n.Write(t.Context(), keys.Write{Key: []byte("{k}2")})
				r.must("write", err)
				if _, err = n.txns.ReadKeys(t.Context(), p, reserved, nil); err != nil || time.Since(began) > 100*time.Millisecond {
					t.Errorf("others took %v, with error %v", time.Since(began), err)
				}
				time.Sleep(50 * time.Millisecond)
				set, release, err := n.ReserveKeys(t.Context(), p, reserved)
				r.must("reserve again", err)
				if string(set.Items[0].Value) != held.String() {
					t.Errorf("the next reservation has found %q", set.Items[0].Value)
				}
				release()
				timer.Stop()
				writing.Wait()
			}
		}
	})
}
