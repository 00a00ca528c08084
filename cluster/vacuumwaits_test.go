package cluster

import (
	"fmt"
	"io"
	"math"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	deletedMark  = "a deleted person"
	responseMark = "a stored response"
)

// A vacuum shows how long it waits for a stored response, and a repeated command resumes it. One with --now does not wait, and leaves the
// response.
func TestVacuumWaitsForStoredResponses(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		expires := time.Now().Add(time.Minute)
		c.storeResponse(responseMark, time.Minute)
		c.putAndDelete(deletedMark)
		c.wantVacuumReport("", time.Time{}, time.Time{})

		full := c.start(withWait)
		if left := c.sleeps(full); (left - time.Until(expires)).Abs() > 3*time.Second {
			c.t.Errorf("it shows %v, but the response expires in %v", left, time.Until(expires))
		}
		time.Sleep(10 * time.Second)
		c.resume(full)

		quick := c.completes(c.start(withNow))
		c.wantErased(deletedMark)
		c.wantStored(responseMark)
		c.sleeps(full)
		c.wantVacuumReport(startedText(full)+", waits .* more\n"+startedText(quick)+" with --now, completed .*", time.Time{}, quick.Started)

		if late := c.completes(full).Ended.Sub(expires); late < 0 || late > 10*time.Second {
			c.t.Errorf("it has ended %v after the response", late)
		}
		c.wantErased(responseMark)
		c.wantVacuumReport(startedText(full)+", completed .*\n"+startedText(quick)+" with --now, completed .*", full.Started, quick.Started)

		next := c.completes(c.start(withWait))
		c.wantVacuumReport(startedText(next)+", completed .*", next.Started, next.Started)
	})
}

func startedText(v vacuumstatus.Vacuum) string { return "started " + v.Started.Format(time.RFC3339) }

// wantVacuumReport matches the summary of the health check against a regular expression, and compares the metric of each form.
func (c vacuumScript) wantVacuumReport(summary string, full, either time.Time) {
	c.t.Helper()
	time.Sleep(2 * time.Second) // a report is reused for a moment
	report, err := c.nodes[0].Health(c.t.Context())
	c.must("health", err)
	got := ""
	if i := slices.IndexFunc(report.Checks, func(c health.Check) bool { return c.Code == "vacuum" }); i >= 0 {
		got = report.Checks[i].Summary
	}
	if !regexp.MustCompile("^" + summary + "$").MatchString(got) {
		c.t.Errorf("health says %q, want %q", got, summary)
	}
	var starts []int64
	for _, s := range c.nodes[0].Metrics(c.t.Context()) {
		if s.Name == "ringkv_vacuum_last_start_seconds" {
			starts = append(starts, int64(s.Value))
		}
	}
	if want := []int64{max(full.Unix(), 0), max(either.Unix(), 0)}; !slices.Equal(starts, want) {
		c.t.Errorf("the metric is %v, want %v", starts, want)
	}
}

// respond commits a transaction with an idempotency key in partition 0, and has the partition forget the transaction's record.
func (c vacuumScript) respond(seq uint64, response string) {
	c.t.Helper()
	id := command.TxnID{Node: 1, Incarnation: 1, Seq: seq}
	once := command.IdempotencyKey{Hash: [16]byte{byte(seq)}, BodyHash: [32]byte{1}}
	prepare := command.Txn{ID: id, Attempt: 1, Prepare: &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: uint32(c.nodes[0].router.State().Partitions),
		IdempotencyKey: &once, Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(c.keyIn(0)), Value: []byte("v")}},
	}}
	c.send(command.KindPrepare, &prepare)
	c.send(command.KindCommit, &command.Txn{ID: id, Attempt: 1, Decision: command.DecideThen, Response: []byte(response)})
	c.forget(seq)
}

// forget tells partition 0 that the transactions up to seq are finished, as the next command of their coordinator would.
func (c vacuumScript) forget(seq uint64) {
	c.t.Helper()
	c.send(command.KindAbort, &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1000 + seq}, Attempt: 1, Watermark: seq + 1})
}

func (c vacuumScript) send(kind command.Kind, txn *command.Txn) {
	c.t.Helper()
	_, err := c.nodes[0].txns.Transact(c.t.Context(), 0, command.TxnCommand(kind, txn))
	c.must("transact", err)
}

func (c vacuumScript) keyIn(p ring.PartitionID) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); c.partitionOfKey(key) == p {
			return key
		}
	}
}

// The wait takes a day, even with a restart. It does not include a response that is stored later.
func TestVacuumWaitsADay(t *testing.T) {
	tier.Search(t)
	tier.NoRace(t)
	runVacuumScript(t, 1, func(c vacuumScript) {
		c.respond(1, responseMark)
		v := c.start(withWait)
		if left := c.sleeps(v); left < 24*time.Hour-time.Minute {
			c.t.Fatalf("it shows %v", left)
		}
		time.Sleep(time.Hour)
		c.respond(2, "a later response")
		c.restartAfter(0, func() {})
		ready(c.t, c.nodes[0])
		c.resume(v)
		time.Sleep(c.sleeps(v) - time.Minute)
		c.wantStored(responseMark)
		time.Sleep(time.Minute)
		if took := c.completes(v).Ended.Sub(v.Started); took < 24*time.Hour {
			c.t.Errorf("it took %v", took)
		}
		c.wantErased(responseMark)
		c.wantStored("a later response")
	}, func(c *Config) { c.Partitions, c.Tick = 1, time.Second })
}

// Both forms wait for a prepared transaction. Only the full one waits until its record is gone.
func TestVacuumWaitsForTransactions(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		const waiting = "n1 waits for a transaction of n1 in partition 0"
		key := c.keyIn(0)
		c.transact(0, command.KindPrepare, 1, key)
		quick := c.start(withNow)
		c.waitsFor(quick, waiting)
		c.transact(0, command.KindCommit, 1, key)
		c.completes(quick)

		full := c.start(withWait)
		c.waitsFor(full, waiting)
		c.transact(0, command.KindPrepare, 2, key) // a later one does not count
		c.forget(1)
		c.completes(full)
	})
}

// Nodes may stop while a vacuum waits, and the command resumes it meanwhile. The vacuum fails if one is still down afterwards. The next
// command does not wait again.
func TestVacuumOutlastsRestartsDuringItsWait(t *testing.T) {
	tier.Long(t)
	runVacuumScript(t, 3, func(c vacuumScript) {
		c.storeResponse(responseMark, 30*time.Second)
		v := c.start(withWait)
		c.sleeps(v)
		c.restartAfter(c.driver(), func() {})
		ready(c.t, c.nodes...)
		down := c.bystander()
		c.restartAfter(down, func() {
			c.resume(v)
			c.fails(v, c.nodes[down].cfg.Name+" is down")
		})
		ready(c.t, c.nodes...)
		c.completes(c.resume(v))
		c.wantErased(responseMark)
	})
}

// The command that resumes a waiting vacuum needs only the metadata group.
func TestVacuumResumesWhileAPartitionIsDown(t *testing.T) {
	runVacuumScript(t, 3, func(c vacuumScript) {
		c.storeResponse(responseMark, time.Hour)
		v := c.start(withWait)
		c.sleeps(v)
		down := c.leaderIndex(0)
		if slices.ContainsFunc(c.nodes[0].router.State().MetaVoters, func(id replica.ID) bool { return id.Node() == c.nodes[down].ID() }) {
			c.t.Fatalf("node %d has partition 0 and a vote in the metadata group", down)
		}
		c.restartAfter(down, func() { c.resume(v) })
	}, func(c *Config) { c.Replicas = 1 })
}

// A canceled vacuum stops at the members, and the next one gets a new start.
func TestVacuumIsCanceled(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		c.fillWithValues() // the engine does not merge such a table by itself for one deletion
		c.must("put", c.put(0, deletedMark))
		c.flush(0)
		c.must("compact", c.nodes[0].tables.Compact())
		release := c.holdView(0)
		c.must("delete", c.delete(0, deletedMark))
		v := c.start(withWait)
		c.shows(v, "older view")
		c.must("cancel", c.nodes[0].Vacuums().Cancel(c.t.Context()))
		c.await(v, "that it is canceled", func(v *vacuumstatus.Vacuum) bool { return v.State == vacuumstatus.Canceled })
		time.Sleep(15 * time.Second)
		release()
		time.Sleep(time.Second)
		c.wantStored(deletedMark)
		c.completes(c.start(withWait))
		c.wantErased(deletedMark)
	})
}

// Commands at all nodes at once start one vacuum.
func TestVacuumCommandsAtOnce(t *testing.T) {
	tier.Long(t)
	runVacuumScript(t, 3, func(c vacuumScript) {
		started := make(chan vacuumstatus.Vacuum)
		for _, n := range c.nodes {
			go func() {
				v, _, err := n.Vacuums().Start(c.t.Context(), withWait)
				if err != nil {
					c.t.Errorf("start: %v", err)
				}
				started <- v
			}()
		}
		first, second, third := <-started, <-started, <-started
		if first.Number != 1 || second.Number != 1 || third.Number != 1 {
			c.t.Fatalf("got %+v, %+v and %+v", first, second, third)
		}
		c.completes(first)
	})
}

func TestVacuumWaitsForTheViewOfABackup(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		c.fillWithValues()
		c.must("put", c.put(0, deletedMark))
		var v vacuumstatus.Vacuum
		file := &pausingWriter{pause: func([]byte) {
			c.must("delete", c.delete(0, deletedMark))
			v = c.start(withNow)
			c.waitsFor(v, "n1 waits for the older view of a backup")
		}}
		c.must("backup", c.nodes[0].backups.Write(c.t.Context(), nil, func() io.Writer { return file }))
		c.completes(v)
		c.wantErased(deletedMark)
	})
}

// Stored responses expire on a standby, although its keys do not.
func TestVacuumOfAStandby(t *testing.T) {
	runVacuumScript(t, 2, func(c vacuumScript) {
		loaded := c.becomeStandby(responseMark, 20*time.Second)
		c.wantStored(responseMark)
		v := c.start(withWait)
		c.sleeps(v)
		if v = c.completes(v); v.Standby == nil || v.Standby.Cursor != loaded.Cursor || !v.Standby.Time.Equal(loaded.Time) {
			c.t.Errorf("it reports the restore point %+v, want %+v", v.Standby, loaded)
		}
		c.wantErased(responseMark)
	}, func(c *Config) { c.Partitions, c.Replicas = 1, 1 }) // one node has no replica, so it does not know the mode
}

func TestVacuumOfAClusterThatRefusesClients(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		c.putAndDelete(deletedMark)
		c.suspend(0)
		c.completes(c.start(withWait))
		c.wantErased(deletedMark)
		c.must("resume", c.nodes[0].restores.Resume(c.t.Context(), false))

		c.putAndDelete(deletedMark)
		c.interruptRestore(c.backupWithResponse(responseMark, time.Second).Bytes())
		if v := c.completes(c.start(withWait)); v.Standby != nil {
			c.t.Errorf("it reports the restore point %+v", v.Standby)
		}
		c.wantErased(deletedMark)
	})
}

// An expire entry that reaches its limit leaves its last key in the threshold. No other key expires afterwards.
func TestVacuumErasesTheKeyInTheExpiryThreshold(t *testing.T) {
	for name, isStandby := range map[string]bool{"serving": false, "standby": true} {
		t.Run(name, func(t *testing.T) {
			runVacuumScript(t, 2, func(c vacuumScript) {
				c.leaveKeyInThreshold(deletedMark)
				if isStandby {
					c.becomeStandby(responseMark, time.Second)
				}
				v := c.start(withNow)
				c.waitsFor(v, "purges the expired keys of partition 0")
				for i := range c.nodes { // that ends the hold, and the leader finds out that no key is due
					c.restartAfter(i, func() {})
				}
				c.completes(v)
				c.wantErased(deletedMark)
				if r := c.compare(0); len(r.Unequal) > 0 {
					c.t.Errorf("the replicas differ: %+v", r)
				}
			}, func(c *Config) { c.Partitions = 1 })
		})
	}
}

// leaveKeyInThreshold lets the first of two due keys expire, and deletes the second one. Expiry stays held.
func (c vacuumScript) leaveKeyInThreshold(key string) {
	c.t.Helper()
	c.holdExpiry()
	for _, key := range []string{key, "second"} {
		_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), TTL: time.Second})
		c.must("put", err)
	}
	time.Sleep(2 * time.Second)
	leader := c.nodes[c.leaderIndex(0)]
	read := func() layout.Meta {
		v := leader.engine.View()
		defer v.Close()
		m, err := layout.ReadMeta(v, 0)
		c.must("read", err)
		return m
	}
	_, err := leader.executor.Apply(c.t.Context(), 0, command.Append(nil, &command.Command{Kind: command.KindExpire, Limit: 1}))
	c.must("expire", err)
	c.must("delete", c.delete(0, "second"))
	c.wait("the purge", func() bool { return read().Keys == 0 })
	if got := string(read().ExpiryThreshold.Key); got != key {
		c.t.Fatalf("the threshold has the key %q", got)
	}
}

// holdExpiry keeps the leader of partition 0 from proposing expire entries for as long as it leads: it believes that earlier ones are
// still pending. Otherwise it would follow an entry that has reached its limit with the next one at once.
func (c vacuumScript) holdExpiry() {
	c.t.Helper()
	c.must("hold", c.nodes[c.leaderIndex(0)].executor.Wait(c.t.Context(), func(w *worker.Worker) {
		groups := reflect.ValueOf(w).Elem().FieldByName("replicas").FieldByName("groups")
		leader := groups.MapIndex(reflect.ValueOf(ring.PartitionID(0))).Elem().FieldByName("lead").Elem()
		pending := leader.FieldByName("proposed").FieldByName("expire").FieldByName("pending")
		*(*int)(pending.Addr().UnsafePointer()) = math.MaxInt
	}))
}
