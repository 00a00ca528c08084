//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// ownClients returns a client for each of so many processes.
func (w *world) ownClients(processes int) []*client.Client {
	apps := make([]*client.Client, processes)
	for i := range apps {
		apps[i] = w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[i%len(w.nodes)].http()}})
	}
	return apps
}

func plusOne(old []byte) []byte {
	n, _ := strconv.Atoi(string(old))
	return []byte(strconv.Itoa(n + 1))
}

// incrementSlowly adds 1 to each key, in a function that takes so long. It returns how often the function has run.
func incrementSlowly(ctx context.Context, c *client.Client, takes time.Duration, keys ...string) (runs int, _ error) {
	err := c.Txn(ctx, func(tx *client.Tx) error {
		runs++
		for _, key := range keys {
			old, err := tx.Get(ctx, key)
			if err != nil {
				return err
			}
			tx.Put(key, plusOne(old))
		}
		time.Sleep(takes)
		return nil
	})
	return runs, err
}

// takeTurns has each client increment one key for so long, half of them by Update. It returns the commits of each, and the slowest call.
func (w *world) takeTurns(apps []*client.Client, lasts time.Duration) (commits []int, slowest time.Duration) {
	commits = make([]int, len(apps))
	slowestOf, until := make([]time.Duration, len(apps)), time.Now().Add(lasts)
	stop := repeatRequests(w, len(apps), func(stopped context.Context, i int) {
		began := time.Now()
		if began.After(until) {
			<-stopped.Done()
			return
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), 30*time.Second)
		defer cancel()
		var err error
		if i%2 == 0 {
			_, err = incrementSlowly(ctx, apps[i], 0, "hot")
		} else {
			err = apps[i].Update(ctx, "hot", func(old []byte) ([]byte, error) { return plusOne(old), nil })
		}
		w.must(err)
		commits[i]++
		slowestOf[i] = max(slowestOf[i], time.Since(began))
	})
	w.pass(lasts)
	stop()
	return commits, slices.Max(slowestOf)
}

func (w *world) wantSum(c *client.Client, commits []int) (sum int) {
	for _, n := range commits {
		sum += n
	}
	if item, err := c.Get(w.within(patience), "hot"); err != nil || string(item.Value) != strconv.Itoa(sum) {
		w.fail("the key has %q after %d commits: %v", item.Value, sum, err)
	}
	return sum
}

// Times are virtual here, so they do not depend on the machine.
func TestWritersOfOneKeyTakeTurns(t *testing.T) {
	for _, processes := range []int{2, 8, 32} {
		t.Run(strconv.Itoa(processes), func(t *testing.T) {
			playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
				apps := w.ownClients(processes)
				commits, slowest := w.takeTurns(apps, time.Second)
				mean := w.wantSum(apps[0], commits) / processes
				if slices.Min(commits) < mean/2 || mean < 4 || slowest > 500*time.Millisecond {
					w.fail("the writers have committed %v times, and the slowest call took %v", commits, slowest)
				}
			})
		})
	}
}

func TestCrowdOfProcessesTakesTurns(t *testing.T) {
	tier.Search(t)
	playScript(t, distantShape(3, 4, 150*time.Microsecond), func(w *world) {
		apps := w.ownClients(2000)
		few, _ := w.takeTurns(apps[:2], 2*time.Second)
		rate := w.wantSum(apps[0], few) / 2
		w.must(apps[0].Delete(w.within(patience), "hot"))
		began := time.Now()
		commits, slowest := w.takeTurns(apps, 10*time.Second)
		crowded := int(float64(w.wantSum(apps[0], commits)) / time.Since(began).Seconds())
		if t.Logf("%d commits a second by 2 writers, %d by 2,000; the slowest call took %v", rate, crowded, slowest); crowded < rate/2 {
			w.fail("2 writers commit %d times a second, and 2,000 writers %d times", rate, crowded)
		}
	})
}

// A call with one key makes it hot, so that the next call reserves it, and only then turns to the other key.
func TestWritersOfOneOrTwoKeysTakeTurns(t *testing.T) {
	for name, keys := range map[string][2]string{"one partition": {"{t}a", "{t}b"}, "two partitions": {"a", "b"}} {
		t.Run(name, func(t *testing.T) {
			playScript(t, distantShape(3, 16, time.Millisecond), func(w *world) {
				a, b := keys[0], keys[1]
				cycle := [][]string{{a}, {a, b}, {b}, {b, a}}
				apps := w.ownClients(8)
				commits := make([]int, len(apps))
				stop := repeatRequests(w, len(apps), func(_ context.Context, i int) {
					_, err := incrementSlowly(w.within(30*time.Second), apps[i].WithPrefix("p/"), 0, cycle[(i+commits[i])%len(cycle)]...)
					w.must(err)
					commits[i]++
				})
				w.pass(2 * time.Second)
				if stop(); slices.Min(commits) < 12 {
					w.fail("the writers have committed %v times", commits)
				}
			})
		})
	}
}

// Each function has reserved one key, and then also writes that of the other.
func TestHoldersDoNotWaitForEachOther(t *testing.T) {
	playScript(t, distantShape(3, 16, time.Millisecond), func(w *world) {
		apps, keys := w.ownClients(3), []string{"{t}a", "{t}b"}
		var holding, ended sync.WaitGroup
		holding.Add(len(keys))
		for i, own := range keys {
			ended.Go(func() {
				ctx, runs := w.within(patience), 0
				w.must(apps[i].Txn(ctx, func(tx *client.Tx) error {
					_, err := tx.Get(ctx, own)
					tx.Put(own, nil)
					switch runs++; runs {
					case 1:
						_, err = apps[2].Put(ctx, own, nil)
					case 2:
						holding.Done()
						holding.Wait()
						tx.Put(keys[1-i], nil)
					}
					return err
				}))
			})
		}
		holding.Wait()
		began := time.Now()
		if ended.Wait(); time.Since(began) > 500*time.Millisecond {
			w.fail("the commits take %v", time.Since(began))
		}
	})
}

// The reservation covers the other keys, and reveals nothing about this one.
func TestKeyThatMayOnlyBeWrittenSpoilsNoReservation(t *testing.T) {
	securedScript(t, 1, 1, func(w *world) {
		rival, ctx := w.nodes[0].admin, w.within(patience)
		token, err := rival.CreateToken(ctx, api.TokenRequest{Name: "app", Read: []string{"hot"}, Write: []string{"hot", "audit"}})
		w.must(err)
		loser := w.clientOfToken(1, token.Token, true)
		defer repeatRequests(w, 1, func(context.Context, int) {
			_, err := rival.Put(w.t.Context(), "hot", nil)
			w.must(err)
			time.Sleep(20 * time.Millisecond)
		})()
		runs := 0
		err = loser.Txn(ctx, func(tx *client.Tx) error {
			runs++
			_, err := tx.Get(ctx, "hot")
			time.Sleep(100 * time.Millisecond)
			tx.Put("hot", nil)
			tx.Put("audit", nil)
			return err
		})
		if err != nil || runs != 2 {
			w.fail("the function has run %d times, want 2: %v", runs, err)
		}
		runs = 0
		err = loser.Txn(ctx, func(tx *client.Tx) error {
			if runs++; runs > 1 {
				_, err := tx.Get(ctx, "audit")
				return err
			}
			_, err := tx.Get(ctx, "hot/2")
			tx.Put("audit", nil)
			_, lost := rival.Put(ctx, "hot/2", nil)
			return errors.Join(err, lost)
		})
		if !errors.Is(err, client.ErrForbidden) {
			w.fail("a read without permission gets %v", err)
		}
	})
}

// roundRobin sends each request to the next node, as a balancer does.
type roundRobin struct {
	http.RoundTripper
	addrs []string
	next  atomic.Int64
}

func (b *roundRobin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = b.addrs[int(b.next.Add(1))%len(b.addrs)]
	return b.RoundTripper.RoundTrip(r)
}

// An idempotency key makes the rival's commit span partitions. It then holds locks while it waits, and must still not pass the reservation.
func TestSlowFunctionWinsAgainstReadersThatWrite(t *testing.T) {
	playScript(t, distantShape(3, 16, time.Millisecond), func(w *world) {
		apps := w.ownClients(2)
		defer repeatRequests(w, 1, func(context.Context, int) {
			w.must(apps[1].Txn(w.t.Context(), func(tx *client.Tx) error {
				old, err := tx.Get(w.t.Context(), "hot")
				time.Sleep(50 * time.Millisecond)
				tx.Put("hot", plusOne(old))
				return err
			}, client.ExactlyOnce()))
		})()
		for range 3 {
			w.pass(2 * time.Second)
			if runs, err := incrementSlowly(w.within(30*time.Second), apps[0], 1500*time.Millisecond, "hot"); err != nil || runs != 2 {
				w.fail("the function has run %d times, want 2: %v", runs, err)
			}
		}
	})
}

// The rivals read nothing, so they never lose. No write of theirs may fail.
func TestLoserWinsItsNextRun(t *testing.T) {
	increment := func(takes time.Duration, keys ...string) func(context.Context, *client.Client) (int, error) {
		return func(ctx context.Context, c *client.Client) (int, error) {
			return incrementSlowly(ctx, c, takes, keys...)
		}
	}
	add := func(keys ...string) func(int64) *client.Txn {
		return func(n int64) *client.Txn { return client.NewTxn(client.ExactlyOnce()).Add(keys[int(n)%len(keys)], 1) }
	}
	for name, c := range map[string]struct {
		rival func(n int64) *client.Txn
		loser func(context.Context, *client.Client) (runs int, _ error)
	}{
		"one key":         {add("a"), increment(100*time.Millisecond, "a")},
		"a slow function": {add("a"), increment(3*time.Second, "a")},
		"many partitions": {add("a", "b", "c", "d", "e"), increment(100*time.Millisecond, "e", "d", "c", "b", "a")},
		"new keys in a range": {
			func(n int64) *client.Txn { return client.NewTxn().Put(fmt.Sprint("{jobs}/", n), nil) },
			func(ctx context.Context, c *client.Client) (runs int, _ error) {
				err := c.Txn(ctx, func(tx *client.Tx) error {
					runs++
					jobs, err := tx.List(ctx, client.Range{Prefix: "{jobs}/"}, 1000)
					time.Sleep(100 * time.Millisecond)
					tx.Put("count", []byte(strconv.Itoa(len(jobs))))
					return err
				})
				return runs, err
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			playScript(t, distantShape(3, 16, time.Millisecond), func(w *world) {
				rivals := w.ownClients(2)
				var n atomic.Int64
				defer repeatRequests(w, len(rivals), func(_ context.Context, i int) {
					_, err := rivals[i].Transact(w.t.Context(), c.rival(n.Add(1)))
					w.must(err)
					time.Sleep(20 * time.Millisecond)
				})()
				balancer := &roundRobin{RoundTripper: w.newPlainClient(1, w.nodes[0]).transport, addrs: w.httpAddrs()}
				loser, err := client.New(client.Config{Nodes: balancer.addrs[:1], Direct: true, HTTPClient: &http.Client{Transport: balancer}})
				w.must(err)
				defer loser.Close()
				if runs, err := c.loser(w.within(30*time.Second), loser); err != nil || runs != 2 {
					w.fail("the function has run %d times, want 2: %v", runs, err)
				}
			})
		})
	}
}

// loseOnce has a rival write "hot" during the first run. It calls second in the next run, which holds a reservation.
func (w *world) loseOnce(ctx context.Context, loser, rival *client.Client, second func() error) error {
	runs := 0
	return loser.Txn(ctx, func(tx *client.Tx) error {
		if _, err := tx.Get(ctx, "hot"); err != nil {
			return err
		}
		if runs++; runs > 1 {
			return second()
		}
		tx.Put("hot", nil)
		_, err := rival.Put(ctx, "hot", nil)
		return err
	})
}

// delayOfPut returns how long a put of "hot" takes.
func (w *world) delayOfPut(c *client.Client) time.Duration {
	began := time.Now()
	_, err := c.Put(w.within(patience), "hot", nil)
	w.must(err)
	return time.Since(began)
}

func TestReservationEndsWithItsCall(t *testing.T) {
	errRefused := errors.New("refused")
	for name, end := range map[string]func(cancel func()) error{
		"no write":     func(func()) error { return nil },
		"an error":     func(func()) error { return errRefused },
		"cancellation": func(cancel func()) error { cancel(); return errRefused },
	} {
		t.Run(name, func(t *testing.T) {
			playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
				apps := w.ownClients(2)
				ctx, cancel := context.WithCancel(w.t.Context())
				defer cancel()
				_ = w.loseOnce(ctx, apps[0], apps[1], func() error { return end(cancel) })
				if delay := w.delayOfPut(apps[1]); delay > 100*time.Millisecond {
					w.fail("the next put takes %v", delay)
				}
			})
		})
	}
}

// A holder that hangs delays the others for about a second. The clients that have left the queue behind it add nothing to that.
func TestHangingHolderDelaysOthersBriefly(t *testing.T) {
	playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
		apps, plain := w.ownClients(2), w.newPlainClient(1, w.nodes[0])
		w.must(w.loseOnce(w.t.Context(), apps[0], apps[1], sync.OnceValue(func() error {
			for range 5 {
				plain.succeeds(w.within(10*time.Millisecond), http.MethodPost, "/v1/reservations", []byte(`{"keys":[{"key":"hot"}]}`))
			}
			if first, next := w.delayOfPut(apps[1]), w.delayOfPut(apps[1]); first < 500*time.Millisecond || first+next > 1500*time.Millisecond {
				w.fail("the puts take %v and %v", first, next)
			}
			return nil
		})))
	})
}

// Leaders of the previous release would delay the holder's own commit.
func TestNoReservationBeforeTheUpgradeIsFinished(t *testing.T) {
	runScript(t, quick(distantShape(3, 4, time.Millisecond)), func(w *world) {
		w.foundingLevel = feature.Oldest
		if w.form(); !w.makeWhole() {
			return
		}
		apps := w.ownClients(2)
		w.must(w.nodes[0].admin.HoldUpgrade(w.within(patience), true))
		w.must(w.loseOnce(w.t.Context(), apps[0], apps[1], sync.OnceValue(func() error {
			if delay := w.delayOfPut(apps[1]); delay > 100*time.Millisecond {
				w.fail("a put takes %v", delay)
			}
			return nil
		})))
	})
}
