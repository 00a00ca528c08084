//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var hoursFlag = flag.Int("hours", 0, "TestLeftAlone runs for so many virtual hours; with 72 or more it compares its last two days")

const (
	hoursOfDay = 24
	// The archive is pruned four times a day, so that its size repeats from the second day on.
	fullEvery, keepFor = 6 * time.Hour, 11 * time.Hour
	// A new token is put into the file twice a day. The one before it expires in the midst of the next hour's requests.
	tokenHours, tokenTTL = 12, 12*time.Hour + 30*time.Minute
)

// TestLeftAlone runs a cluster for days. It must answer right and stay healthy, and must not need more on its last day than on the one before.
func TestLeftAlone(t *testing.T) {
	if *hoursFlag == 0 {
		t.Skip("needs -hours 72")
	}
	s := shape{
		seed: 1, nodes: 3, replicas: 3, partitions: 8, expect: true, tls: true, threads: 1, memory: 512 << 20, largestValue: 16 << 10,
		deadAfter: 5 * time.Minute, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: 2 * time.Millisecond, pause: 30 * time.Second,
	}
	runHere(t, s, func(w *world) {
		w.logInFiles = true
		if w.form(); !w.makeWhole() {
			return
		}
		d := &days{world: w, tokenFile: filepath.Join(w.scratch, "token"), archiveDir: filepath.Join(w.scratch, "archive")}
		d.renewToken()
		d.startArchiver()
		var hours []footprint
		for begin := time.Now(); len(hours) < *hoursFlag && !w.failed(); {
			d.playHour(len(hours))
			w.pass(time.Until(begin.Add(time.Duration(len(hours)+1) * time.Hour)))
			hours = append(hours, d.measure(len(hours)+1))
		}
		d.stopArchiver()
		d.checkScrubs(time.Duration(len(hours)) * time.Hour)
		w.compareLastDays(hours)
	})
}

// days is a cluster with the programs that run beside it for a long time.
type days struct {
	*world
	tokenFile    string // of the archiver and the workload
	tokens       []api.Token
	archiveDir   string
	target       archive.Target
	stopArchiver func()
}

// playHour runs and checks a workload, and deletes its keys. Those with a TTL and the idempotency keys are left to the nodes.
func (d *days) playHour(hour int) {
	if hour > 0 && hour%tokenHours == 0 {
		d.renewToken()
	}
	cfg := d.workloadConfig(workload.All &^ workload.Archiver)
	cfg.Seed, cfg.Connect, cfg.RedisPassword = uint64(hour+1), d.connectProgram, d.tokens[len(d.tokens)-1].Token
	longLived := len(d.clients)
	d.load = workload.Start(d.t.Context(), cfg)
	d.leaveKeysToExpire(hour)
	d.pass(20 * time.Minute)
	d.load.Rush()
	d.restartSomething(hour % hoursOfDay)
	d.pass(30 * time.Minute)
	whole := d.makeWhole()
	d.load.Stop()
	if whole {
		d.checkArchive(hour)
		d.checkTokensExpire()
	}
	d.readEverything(whole)
	d.load.Check()
	d.load = nil
	for _, c := range d.clients[longLived:] {
		c.Close()
	}
	clear(d.clients[longLived:])
	d.clients = d.clients[:longLived]
	d.deleteWorkloadKeys()
}

// restartSomething restarts the same at the same hour of each day. n1 never restarts, so whatever a process accumulates shows.
func (d *days) restartSomething(hourOfDay int) {
	switch n2, n3 := d.nodes[1], d.nodes[2]; hourOfDay {
	case 4:
		d.event("restart %v", n2)
		d.stopNodes(n2)
		d.start(n2)
	case 10:
		d.event("kill %v for a minute", n3)
		d.kill(n3, false)
		d.pass(time.Minute)
		d.start(n3)
	case 20:
		d.event("restart the archiver")
		d.stopArchiver()
		d.startArchiver()
	}
}

const expiringPrefix = "expiring/"

// leaveKeysToExpire writes keys that only their TTLs remove, during the next hours.
func (d *days) leaveKeysToExpire(hour int) {
	var keys []client.KeyValue
	for i := range 200 {
		ttl := client.TTL(time.Duration(i+1) * time.Minute)
		keys = append(keys, client.KeyValue{Key: fmt.Sprint(expiringPrefix, hour, "/", i), Value: make([]byte, 100), Options: []client.PutOption{ttl}})
	}
	if _, err := d.nodes[0].admin.PutMany(d.within(time.Minute), keys); err != nil {
		d.fail("put keys with TTLs: %v", err)
	}
}

func (d *days) deleteWorkloadKeys() {
	ctx, c := d.within(time.Minute), d.nodes[0].admin
	items := func(yield func(client.Item, error) bool) {
		for item, err := range c.List(ctx, client.ListOptions{KeysOnly: true}) {
			if !strings.HasPrefix(item.Key, expiringPrefix) && !yield(item, err) {
				return
			}
		}
	}
	if _, err := c.DeleteItems(ctx, items, nil); err != nil {
		d.fail("delete the keys of the workload: %v", err)
	}
}

func (d *days) renewToken() {
	request := api.TokenRequest{Name: fmt.Sprint("programs-", len(d.tokens)), Admin: true, TTL: tokenTTL.String()}
	token, err := d.nodes[0].admin.CreateToken(d.within(patience), request)
	d.must(err)
	d.must(os.WriteFile(d.tokenFile, []byte(token.Token), 0o600))
	d.tokens = append(d.tokens, token)
}

// checkScrubs wants the scrubs that n1 must have ended after running for some time. Package scrub varies each pause by a tenth, so pass
// k begins at most 1.1 × k intervals after the start. With an interval of a day, the third may begin after 79.2 hours.
func (d *days) checkScrubs(running time.Duration) {
	const longestPass = 10 * time.Minute // a pass reads at least 8 MiB a second
	want := int((running - longestPass) / (d.shape.scrubInterval * 11 / 10))
	if passes := d.nodes[0].process.node.Load().Stats(d.within(patience)).Scrub.Passes; int(passes) < want {
		d.fail("n1 has ended %d scrubs in %v, want at least %d", passes, running, want)
	}
}

// checkTokensExpire wants that only the newest token works.
func (d *days) checkTokensExpire() {
	for _, token := range d.tokens[max(0, len(d.tokens)-2) : len(d.tokens)-1] {
		c := d.newClient(d.desk, client.Config{Nodes: []string{d.nodes[0].http()}, Direct: true, Token: token.Token})
		if _, err := c.Cluster(d.within(patience)); !errors.Is(err, client.ErrUnauthorized) {
			d.fail("the expired token %s gets: %v", token.Name, err)
		}
	}
}

// programConfig is that of a client with the file of the token.
func (d *days) programConfig(id int, direct bool, rng *rand.Rand) client.Config {
	cfg := client.Config{
		Direct: direct, TokenFile: d.tokenFile, TLS: secret.ClientTLS([]secret.Secret{d.secret}), Network: d.net.Host(clientIP(id)),
	}
	for _, i := range rng.Perm(len(d.nodes)) {
		cfg.Nodes = append(cfg.Nodes, d.nodes[i].http())
	}
	return cfg
}

func (d *days) connectProgram(id int, direct bool, rng *rand.Rand) *client.Client {
	c, err := client.New(d.programConfig(id, direct, rng))
	d.must(err)
	d.clients = append(d.clients, c)
	return c
}

func (d *days) startArchiver() {
	c, err := client.New(d.programConfig(100, false, d.rng))
	d.must(err)
	d.target, err = target.Parse(d.archiveDir, nil)
	d.must(err)
	cfg := archive.Config{Settings: archive.DefaultSettings(), Cluster: c, Target: d.target, Logger: d.Logger("archiver", nil), Now: time.Now}
	cfg.FullEvery, cfg.Keep = fullEvery, keepFor
	ctx, cancel := context.WithCancel(d.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer c.Close()
		if err := archive.Run(ctx, cfg); err != nil {
			d.fail("the archiver has ended: %v", err)
		}
	}()
	d.stopArchiver = func() {
		cancel()
		<-ended
	}
}

// checkArchive wants one span of at least --keep. Its latest moment joins the histories of the workload.
func (d *days) checkArchive(hour int) {
	began, mark := d.now(), fmt.Append(nil, hour)
	_, err := d.nodes[0].admin.Put(d.within(patience), "mark", mark)
	d.must(err)
	d.pass(10 * time.Second)
	opened, err := archive.Open(d.within(time.Minute), d.target, nil)
	d.must(err)
	if spans := opened.Spans(); len(spans) != 1 || spans[0].To.Sub(spans[0].From) < min(keepFor, time.Duration(hour)*time.Hour) {
		d.fail("the archive has the spans %v, want one of %v", spans, keepFor)
		return
	}
	latest, err := opened.Moment(archive.When{})
	d.must(err)
	var file bytes.Buffer
	_, err = latest.Write(d.within(time.Minute), &file, "", nil)
	d.must(err)
	values, err := workload.ValuesOf(file.Bytes())
	d.must(err)
	if !bytes.Equal(values["mark"], mark) {
		d.fail("after 10 s the archive has the mark %q, want %q", values["mark"], mark)
	}
	d.load.SawSnapshot(values, began, d.now())
}
