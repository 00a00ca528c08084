//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/storage/command"
)

// newSite starts another cluster, on the network and with the secret of w. The caller ends it. Sites have different numbers, from 1.
func (w *world) newSite(number, nodes, partitions int) *world {
	s := w.shape
	s.nodes, s.replicas, s.partitions = nodes, min(nodes, 3), partitions
	site := &world{
		trace: w.trace, t: w.t, shape: s, replicas: s.replicas, scratch: w.scratch, net: w.net, secret: w.secret, desk: w.desk,
		rng: rand.New(rand.NewPCG(s.seed, uint64(number))), diskRNG: w.diskRNG, elsewhere: 20 * number,
	}
	site.form()
	site.must(site.await(site.allReady))
	return site
}

// operator returns a client of all nodes, as the commands have it.
func (w *world) operator() *client.Client { return w.clientOfAll(w.desk) }

func (w *world) clientOfAll(host *memnet.Host) *client.Client {
	return w.newClient(host, client.Config{Nodes: w.httpAddrs(), Direct: true, MaxAttempts: 6})
}

func (w *world) httpAddrs() (addrs []string) {
	for _, n := range w.nodes {
		addrs = append(addrs, n.http())
	}
	return addrs
}

// siteArchive is an archive in a directory.
type siteArchive struct {
	archive.Settings
	source *world
	dir    string
	target archive.Target
	token  string // of the archiver; "" for the operator's
}

func (w *world) newArchive() *siteArchive {
	dir, err := os.MkdirTemp(w.scratch, "archive")
	w.must(err)
	t, err := target.Parse(dir, nil)
	w.must(err)
	return &siteArchive{Settings: archive.DefaultSettings(), source: w, dir: dir, target: t}
}

func (w *world) logger(name string) *slog.Logger { return w.Logger(name, new(atomic.Bool)) }

// start starts the archiver, and waits until the archive has a restore point.
func (a *siteArchive) start() (stop func()) {
	w := a.source
	c := w.newClient(w.desk, client.Config{Nodes: w.httpAddrs(), Direct: true, MaxAttempts: 6, Token: a.token})
	cfg := archive.Config{Settings: a.Settings, Cluster: c, Target: a.target, Logger: w.logger("archiver"), Now: time.Now}
	stop = sync.OnceFunc(routine.Start(w.t.Context(), func(ctx context.Context) { w.must(archive.Run(ctx, cfg)) }))
	w.must(w.await(func() error {
		_, err := a.latest()
		return err
	}))
	return stop
}

func (a *siteArchive) latest() (*archive.Moment, error) {
	opened, err := archive.Open(a.source.t.Context(), a.target, nil)
	if err != nil {
		return nil, err
	}
	return opened.Moment(archive.When{})
}

func (a *siteArchive) config(standby *world, c archive.StandbyCluster) archive.StandbyConfig {
	return archive.StandbyConfig{Cluster: c, Target: a.target, Logger: standby.logger("follower")}
}

// follow runs "ringkv standby run" through a client. Its end is also a kill.
func (w *world) follow(a *siteArchive, c archive.StandbyCluster) (stop func()) {
	cfg := a.config(w, c)
	return sync.OnceFunc(routine.Start(w.t.Context(), func(ctx context.Context) {
		if err := archive.RunStandby(ctx, cfg, time.Minute); err != nil {
			w.fail("the follower has ended: %v", err)
		}
	}))
}

// awaitStandby waits until the standby has a restore point from after the call.
func (w *world) awaitStandby() {
	called, c := time.Now(), w.operator()
	w.must(w.awaitUntil(called.Add(5*time.Minute), func() error {
		s, err := c.StandbyProgress(w.within(patience))
		if err == nil && (s.Applied == nil || !s.Applied.Time.After(called.Add(time.Second))) {
			err = fmt.Errorf("the standby is at %+v", s.Applied)
		}
		return err
	}))
}

func (w *world) promote(a *siteArchive, opts archive.PromoteOptions) archive.Promoted {
	p, err := archive.Promote(w.within(5*time.Minute), a.config(w, w.operator()), opts)
	w.must(err)
	w.event("promoted: %+v", p)
	return p
}

// switchOver runs "ringkv switchover" from the archive's source to w.
func (w *world) switchOver(a *siteArchive) {
	p, err := archive.Switchover(w.within(5*time.Minute), a.config(w, w.operator()), a.source.operator(), false)
	w.must(err)
	w.event("switched over: %+v", p)
}

// backupContents describes each key, idempotency key and access token of a backup, and returns the TTLs of the keys apart.
func backupContents(file []byte) (all map[string]string, ttls map[string]time.Duration, err error) {
	r, err := backupfile.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	all, ttls = map[string]string{}, map[string]time.Duration{}
	for err == nil {
		var records []byte
		if records, err = r.Next(); err != nil {
			break
		}
		err = command.VisitRestored(records, func(rec *command.RestoredRecord) error {
			if it := rec.Item; it != nil {
				all["key "+string(it.Key)] = fmt.Sprintf("%q %s, version %d, expires: %t", it.Value, it.ContentType, it.Version, it.TTL > 0)
				ttls["key "+string(it.Key)] = time.Duration(it.TTL) * time.Millisecond
			} else {
				all[fmt.Sprintf("idempotency key %x", rec.Response.Hash)] = fmt.Sprintf("%x %s", rec.Response.BodyHash, rec.Response.Response)
			}
			return nil
		})
	}
	if !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	for _, t := range r.Manifest.Tokens {
		all["token "+t.Hash] = string(t.Rights)
	}
	return all, ttls, nil
}

// equalsExtract requires that a backup of the cluster has what "archive extract --at latest" has. Keys expire again after a promotion,
// so one may be missing once its deadline at the source has passed.
func (w *world) equalsExtract(a *siteArchive) {
	m, err := a.latest()
	w.must(err)
	var extracted bytes.Buffer
	_, err = m.Write(w.t.Context(), &extracted, "", nil)
	w.must(err)
	want, ttls, err := backupContents(extracted.Bytes())
	w.must(err)
	file, err := readAll(w.operator().Backup(w.within(time.Minute), ""))
	w.must(err)
	got, _, err := backupContents(file)
	w.must(err)
	w.event("the extract has %d records", len(want))
	either := maps.Clone(want)
	maps.Copy(either, got)
	for name := range either {
		expired := got[name] == "" && ttls[name] > 0 && time.Since(m.Time) >= ttls[name]
		if got[name] != want[name] && !expired {
			w.fail("%s: the cluster has %q, the extract %q", name, got[name], want[name])
			return
		}
	}
}

// payments are clients that transfer money. Payment N has an idempotency key, appends N to a ledger, writes hold/N, and deletes an older
// hold. So a step that is lost or comes late leaves a trace.
type payments struct {
	next  atomic.Int64
	mu    sync.Mutex // guards acked
	acked map[int64]bool
}

const paymentAccounts, paymentLedgers, holdsKept = 20, 4, 30

func payment(n int64) *client.Txn {
	return client.NewTxn().IdempotencyKey(fmt.Sprint("payment ", n)).
		Add(fmt.Sprint("acct/", n%paymentAccounts), -1).Add(fmt.Sprint("acct/", (n+7)%paymentAccounts), 1).
		Put(fmt.Sprint("hold/", n), nil).Delete(fmt.Sprint("hold/", n-holdsKept)).
		Append(fmt.Sprintf("ledger/{%d}", n%paymentLedgers), fmt.Append(nil, n))
}

// start lets clients pay at a site, each with a pause between its payments.
func (p *payments) start(w *world, clients int, pause time.Duration) (stop func()) {
	c := w.operator()
	return sync.OnceFunc(repeatRequests(w, clients, func(ctx context.Context, _ int) {
		n := p.next.Add(1)
		if _, err := c.Transact(ctx, payment(n)); err == nil {
			p.mu.Lock()
			p.acked[n] = true
			p.mu.Unlock()
		}
		routine.Sleep(ctx, pause)
	}))
}

func newPayments() *payments { return &payments{acked: map[int64]bool{}} }

func (p *payments) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acked)
}

// problems returns the codes of the problems in health.
func (w *world) problems() (codes []string) {
	h, err := w.operator().Health(w.within(patience))
	w.must(err)
	for _, p := range h.Problems {
		codes = append(codes, p.Code)
	}
	return codes
}

// becomesWholeWithAnArchive requires that a promoted cluster warns until it has an archive of its own.
func (w *world) becomesWholeWithAnArchive() {
	w.must(w.await(func() error {
		if problems := w.problems(); !slices.Contains(problems, "archive_behind") {
			return fmt.Errorf("without an archive the problems are %v", problems)
		}
		return nil
	}))
	defer w.newArchive().start()()
	w.makeWhole()
}

// lateCluster is a follower's client on a bad connection: each step stalls after its announcement.
type lateCluster struct {
	*client.Client
	delay time.Duration
	late  atomic.Int64 // steps whose records came after another follower had completed them
}

func (c *lateCluster) LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	var header bytes.Buffer
	file, err := backupfile.NewArchiveReader(io.TeeReader(body, &header))
	if err != nil {
		return api.Standby{}, err
	}
	file.Close()
	return c.Client.LoadStandby(ctx, step, io.MultiReader(&header, stall(func() {
		routine.Sleep(ctx, c.delay)
		if s, err := c.StandbyProgress(ctx); err == nil && s.Applied != nil && s.Applied.Time.After(step.To.Time) {
			c.late.Add(1)
		}
	}), body))
}

// stall is an empty reader that takes time.
type stall func()

func (s stall) Read([]byte) (int, error) {
	s()
	return 0, io.EOF
}

// noticedCluster is a client that signals each step and each promotion that it sends.
type noticedCluster struct {
	*client.Client
	sent chan struct{}
}

func (c *noticedCluster) LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	routine.Signal(c.sent)
	return c.Client.LoadStandby(ctx, step, body)
}

func (c *noticedCluster) PromoteStandby(ctx context.Context, at string, p api.Promotion) (api.Standby, error) {
	routine.Signal(c.sent)
	return c.Client.PromoteStandby(ctx, at, p)
}
