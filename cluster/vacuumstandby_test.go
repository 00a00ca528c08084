package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// standbyScript is a standby of one node, whose restore points the test writes. The first one has responseMark.
type standbyScript struct {
	vacuumScript
	roster *roster
	loaded standby.Point
	steps  int
}

// runStandbyScript runs a script at both feature levels. The response lives for ttl.
func runStandbyScript(t *testing.T, ttl time.Duration, script func(c *standbyScript)) {
	t.Helper()
	t.Parallel()
	for _, level := range []feature.Level{feature.Oldest, feature.KeptResponses} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				r := newRoster(t, 1, func(_ int, c *Config) { c.Partitions, c.Tick = 1, time.Second })
				s := r.firstState(1)
				s.Nodes[0].Incarnation = 1 // it has run an older build, so the level does not rise at once
				s.FirstLevel = level
				r.foundAt(s, level)
				r.start(1)
				r.awaitReady()
				r.nodes = []*Node{r.running[1]}
				r.must("hold", r.nodes[0].upgrades.Hold(t.Context(), true))
				c := &standbyScript{vacuumScript: vacuumScript{r.testCluster}, roster: r}
				c.loaded = c.becomeStandby(responseMark, ttl)
				script(c)
				if got := r.nodes[0].Level(); got != level {
					t.Errorf("the script has run at level %d", got)
				}
			})
		})
	}
}

// load loads a restore point that the source has cut at a time. It has one stored response, with the TTL that was left then.
func (c *standbyScript) load(cut time.Time, hash byte, response string, ttl time.Duration) {
	c.t.Helper()
	c.steps++
	var file bytes.Buffer
	w, err := backupfile.NewChangesWriter(&file, backupfile.Header{ID: 1, Cluster: "other", Created: cut})
	c.must("begin a file", err)
	compressor, err := backupfile.NewCompressor()
	c.must("compressor", err)
	records := command.AppendRestoredResponse(nil, &command.RestoredResponse{
		IdempotencyKey: command.IdempotencyKey{Hash: [16]byte{hash}, BodyHash: [32]byte{1}},
		TTL:            command.Millis(ttl.Milliseconds()), Response: []byte(response),
	})
	c.must("write a block", w.Write(&backupfile.Records{Responses: 1, Compressed: compressor.Compress(records)}))
	c.must("end a file", w.Close(0, nil))
	to := standby.Point{Cursor: fmt.Sprint(c.steps), Time: cut}
	_, err = c.nodes[0].Standby().Load(c.t.Context(), c.loaded.Cursor, to, &file)
	c.must("load", err)
	c.loaded = to
}

// repeat loads the restore point of a second after the first one, which repeats responseMark.
func (c *standbyScript) repeat(ttl time.Duration) {
	c.t.Helper()
	c.load(c.loaded.Time.Add(time.Second), 1, responseMark, ttl-time.Second)
}

// restart gives the vacuum a new driver.
func (c *standbyScript) restart() {
	c.t.Helper()
	c.roster.stop(1)
	c.roster.start(1)
	c.roster.awaitReady()
	c.nodes[0] = c.roster.running[1]
}

// awaitCompletion returns when the vacuum is completed.
func (c *standbyScript) awaitCompletion(within time.Duration) {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		v := c.nodes[0].Vacuums().Known()[0]
		if v.State == vacuumstatus.Completed {
			return
		}
		if v.State != vacuumstatus.Running || time.Since(began) > within {
			c.t.Fatalf("after %v the vacuum is %+v", time.Since(began), v)
		}
	}
}

// The loader is late with a file that repeats a response. Its TTL counts from the load.
func TestVacuumOfAStandbyWaitsForALateRepetition(t *testing.T) {
	const ttl = 4 * time.Minute
	for name, late := range map[string]time.Duration{"while it is stored": ttl - 30*time.Second, "after it has expired": ttl + 30*time.Second} {
		t.Run(name, func(t *testing.T) {
			runStandbyScript(t, ttl, func(c *standbyScript) {
				c.sleeps(c.start(withWait))
				time.Sleep(late)
				c.repeat(ttl)
				c.awaitCompletion(2 * ttl)
				c.wantErased(responseMark)
			})
		})
	}
}

// Below level 18 the record does not tell the next driver of the late load.
func TestVacuumOfAStandbyKnowsOfALateRepetitionAfterARestart(t *testing.T) {
	const ttl = 4 * time.Minute
	runStandbyScript(t, ttl, func(c *standbyScript) {
		c.sleeps(c.start(withWait))
		time.Sleep(ttl + 30*time.Second)
		c.repeat(ttl)
		time.Sleep(15 * time.Second) // the driver looks every 10 s
		c.restart()
		c.awaitCompletion(2 * ttl)
		c.wantErased(responseMark)
	})
}

// The file arrives after the wait, while the vacuum compacts.
func TestVacuumOfAStandbyWaitsAgain(t *testing.T) {
	const ttl = 30 * time.Second
	runStandbyScript(t, ttl, func(c *standbyScript) {
		release := c.holdView(0)
		c.shows(c.start(withWait), "older view")
		c.repeat(ttl)
		release()
		c.awaitCompletion(5 * time.Minute)
		c.wantErased(responseMark)
	})
}

// The source keeps storing responses, and each file repeats the old one. From level 18 the vacuum waits for none of the new ones. Below
// it, the vacuum waits once more.
func TestVacuumOfABusyStandbyEnds(t *testing.T) {
	const ttl, every = 5 * time.Minute, 20 * time.Second
	runStandbyScript(t, ttl, func(c *standbyScript) {
		expires := time.Now().Add(ttl)
		limit := ttl + 2*time.Minute
		if c.nodes[0].Level() < feature.KeptResponses {
			limit += ttl
		}
		v := c.start(withWait)
		for hash := byte(2); v.State != vacuumstatus.Completed; hash++ {
			time.Sleep(every)
			if left := time.Until(expires); left > 0 {
				c.load(time.Now(), 1, responseMark, left)
			}
			c.load(time.Now(), hash, "a later response", ttl)
			if v = c.nodes[0].Vacuums().Known()[0]; time.Since(v.Started) > limit {
				c.t.Fatalf("the vacuum does not end: %+v", v)
			}
		}
		c.wantErased(responseMark)
		c.wantStored("a later response")
	})
}

// A transaction with an idempotency key takes a person's value: it deletes the key, and its stored response has the value. The standby
// loads that restore point, and the operator vacuums it as the guide says. The source's next file repeats the response, and the loader is a
// minute late with it. Both files are those that the source has really written.
func TestVacuumOfAStandbyOutlastsARepeatedResponse(t *testing.T) {
	tier.Search(t)
	tier.NoRace(t)
	const mark, late = "the address of a deleted person", time.Minute
	inVirtualTime(t, func(t *testing.T) {
		small := func(c *Config) { c.Partitions, c.Tick = 1, time.Second }
		source, site := vacuumScript{newTestCluster(t, 1, small)}, vacuumScript{newTestCluster(t, 1, small)}
		source.beginArchive() // it waits for the feature level
		site.wait("the feature level", func() bool { return site.nodes[0].Level() >= feature.Vacuums })

		_, _, err := source.nodes[0].Write(t.Context(), keys.Write{Key: []byte("person/42"), Value: []byte(mark)})
		source.must("put", err)
		id := command.TxnID{Node: 1, Incarnation: 1, Seq: 1}
		source.send(command.KindPrepare, &command.Txn{ID: id, Attempt: 1, Prepare: &command.Prepare{
			Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 1,
			IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte{1}, BodyHash: [32]byte{1}},
			Then: []command.TxnOp{
				{Kind: command.OpGet, Key: []byte("person/42")}, {Kind: command.OpDelete, Key: []byte("person/42")},
			},
		}})
		source.send(command.KindCommit, &command.Txn{ID: id, Attempt: 1, Decision: command.DecideThen, Response: []byte(mark)})

		var archive archived
		first := source.backup("")
		archive.add(source.testCluster, first)
		if len(archive.keys) != 0 || len(archive.hashes) != 1 {
			t.Fatalf("the first file has the keys %v and %d responses", archive.keys, len(archive.hashes))
		}
		_, err = site.nodes[0].Standby().Load(t.Context(), "", standby.Point{Cursor: "1", Time: archive.header.Created}, bytes.NewReader(first))
		site.must("load the first file", err)

		time.Sleep(time.Second)
		source.must("put", source.put(0, "another key"))
		second, err := source.changes(0, &archive, func() {})
		source.must("changes", err)
		archive.add(source.testCluster, second)
		source.must("close the source", source.nodes[0].Close()) // only to save CPU time

		v := site.start(withWait)
		site.sleeps(v)
		time.Sleep(late)
		_, err = site.nodes[0].Standby().Load(t.Context(), "1", standby.Point{Cursor: "2", Time: archive.header.Created}, bytes.NewReader(second))
		site.must("load the second file", err)

		time.Sleep(site.sleeps(v) - 10*time.Second)
		for v.State != vacuumstatus.Completed {
			if time.Sleep(time.Second); time.Since(v.Started) > 25*time.Hour {
				t.Fatalf("the vacuum does not end: %+v", v)
			}
			v = site.nodes[0].Vacuums().Known()[0]
		}
		t.Logf("the vacuum is completed after %v, for the restore point %s", v.Ended.Sub(v.Started), v.Standby.Cursor)
		time.Sleep(10 * late) // the response expires meanwhile
		site.wantErased(mark)
	})
}
