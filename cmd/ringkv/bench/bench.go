// Package bench generates load on a cluster and measures throughput, latency and the resources of the servers.
package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/routine"
)

// Config configures a run. There are no defaults.
type Config struct {
	Nodes      []string    // host:port
	TLS        *tls.Config // nil: plain HTTP
	Token      string      // access token; "" for none
	TokenFile  string      // has the next token if Token is refused; "" for none
	CAFile     string      // as in client.Config; not used with NetHTTP
	SecretFile string      // likewise
	Partitions int         // of the cluster
	Workloads  []string    // names; they run one after another
	Clients    int         // each has one request under way
	ValueBytes int
	Keys       int
	Hot        int // number of contended keys, in place of Keys; 0 for Keys
	Rate       int // maximum operations per second; 0 for no limit
	Warmup     time.Duration
	Duration   time.Duration
	Count      int64              // requests to measure, in place of Duration; 0 for Duration
	Expiring   int                // keys that expire while the workload expire is measured
	TxnOptions []client.TxnOption // of all transactions
	AnyNode    bool               // spread requests over Nodes, instead of sending them to the leaders
	Merge      bool               // concurrent calls share requests, as by default in the SDK
	NetHTTP    bool               // use net/http instead of the client's own transport

	PIDs        []int         // server processes whose CPU time and memory are measured
	Dirs        []string      // data directories whose size is measured
	SampleEvery time.Duration // time between two samples of the servers' memory and disk space; 0: take none
	Idle        time.Duration // measure the idle servers for this long after the workloads

	// AddNode starts another node and returns its name. Only the workload rebalance calls it.
	AddNode func(ctx context.Context) (string, error)

	Out      io.Writer // gets the results as text while the run goes on; nil for none
	Progress output.ProgressFunc
}

// Validate checks the fields that flags of "ringkv bench" set. Errors name the flag.
func (c *Config) Validate() error {
	for _, name := range c.Workloads {
		w, err := findWorkload(name)
		if err == nil {
			err = checkHot(c.Hot, w)
		}
		if err == nil && name == workloadExpire {
			err = c.checkExpiring()
		}
		if err != nil {
			return err
		}
	}
	const mostClients, mostKeys = 10_000, 100_000_000
	switch {
	case c.SampleEvery < 0:
		return fmt.Errorf("--every %v: want 0 or more", c.SampleEvery)
	case c.Clients < 1 || c.Clients > mostClients:
		return fmt.Errorf("--clients %d: want 1 to %d", c.Clients, mostClients)
	case c.ValueBytes < 0 || c.ValueBytes > api.DefaultMaxValueBytes:
		return fmt.Errorf("--value-size %d: want 0 to %d", c.ValueBytes, api.DefaultMaxValueBytes)
	case c.Keys < 1 || c.Keys > mostKeys:
		return fmt.Errorf("--keys %d: want 1 to %d", c.Keys, mostKeys)
	case c.Count < 0:
		return fmt.Errorf("--count %d: want 0 or more", c.Count)
	case c.Rate < 0:
		return fmt.Errorf("--rate %d: want 0 or more", c.Rate)
	case c.Duration <= 0:
		return fmt.Errorf("--duration %v: want more than 0", c.Duration)
	case c.Warmup < 0:
		return fmt.Errorf("--warmup %v: want 0 or more", c.Warmup)
	}
	return nil
}

// Report is the result of a run, in the JSON format of --json.
type Report struct {
	Workloads []*Result   `json:"workloads"`
	Idle      []IdleUsage `json:"idle,omitempty"`
	Samples   []Sample    `json:"samples,omitempty"`
}

// Run runs all workloads of a valid cfg.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	if cfg.Out != nil {
		cfg.Out = &syncWriter{w: cfg.Out} // shared with the sampler
	}
	var (
		sampled   atomic.Int64 // successful operations of all workloads
		samples   []Sample
		sampleErr error
	)
	stop := routine.Start(ctx, func(ctx context.Context) { samples, sampleErr = takeSamples(ctx, &cfg, &sampled) })
	report, err := runAll(ctx, &cfg, &sampled)
	stop()
	if err := errors.Join(err, sampleErr); err != nil {
		return nil, err
	}
	report.Samples = samples
	return report, nil
}

func runAll(ctx context.Context, cfg *Config, sampled *atomic.Int64) (*Report, error) {
	var report Report
	for _, name := range cfg.Workloads {
		r, err := measure(ctx, cfg, name, sampled)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		report.Workloads = append(report.Workloads, r)
		if cfg.Out == nil {
			continue
		}
		if err := r.print(cfg.Out); err != nil {
			return nil, err
		}
	}
	if cfg.Out != nil && len(report.Workloads) > 1 {
		if err := printComparison(cfg.Out, report.Workloads); err != nil {
			return nil, err
		}
	}
	var err error
	if report.Idle, err = measureIdle(ctx, cfg.Idle, cfg.PIDs); err != nil || cfg.Out == nil {
		return &report, err
	}
	return &report, printIdle(cfg.Out, report.Idle)
}

// measure runs one workload.
func measure(ctx context.Context, cfg *Config, name string, sampled *atomic.Int64) (*Result, error) {
	l := &load{cfg: *cfg, sampled: sampled}
	defer l.close()
	if err := l.prepare(ctx, name); err != nil {
		return nil, err
	}
	if l.workload.run != nil {
		return l.workload.run(l, ctx)
	}
	return l.run(ctx)
}

// prepare opens the clients, sets the workload and its keys, and writes the keys if the workload reads them. The caller must call close.
func (l *load) prepare(ctx context.Context, name string) (err error) {
	if err := l.openClients(); err != nil {
		return err
	}
	if l.workload, err = findWorkload(name); err != nil {
		return err
	}
	prefix := "bench/"
	if l.workload.numbers {
		prefix = "benchn/"
	}
	if l.keys, err = newKeySet(prefix, cmp.Or(l.cfg.Hot, l.cfg.Keys), l.cfg.Partitions, l.cfg.Hot > 0); err != nil || !l.workload.filled {
		return err
	}
	return l.fill(ctx, "loading keys", l.cfg.Clients, l.keys.n, l.workload.value, l.fillKey)
}

// openClients opens the clients that share the load: one that knows the leaders, or with AnyNode one for each node.
func (l *load) openClients() error {
	configs := []client.Config{{Nodes: l.cfg.Nodes}}
	if l.cfg.AnyNode {
		configs = nil
		for _, n := range l.cfg.Nodes {
			configs = append(configs, client.Config{Nodes: []string{n}, Direct: true})
		}
	}
	for _, c := range configs {
		c.TLS, c.Token, c.TokenFile, c.NoMerge = l.cfg.TLS, l.cfg.Token, l.cfg.TokenFile, !l.cfg.Merge
		if l.cfg.NetHTTP { // with one idle connection for each worker
			c.HTTPClient, c.TLS = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: l.cfg.Clients, TLSClientConfig: l.cfg.TLS}}, nil
		} else {
			c.CAFile, c.SecretFile = l.cfg.CAFile, l.cfg.SecretFile
		}
		opened, err := client.New(c)
		if err != nil {
			return err
		}
		l.clients = append(l.clients, opened)
	}
	return nil
}

func (l *load) close() {
	for _, c := range l.clients {
		_ = c.Close()
	}
}

// errorKind returns the name under which an error is counted.
func errorKind(err error) string {
	var p *api.Problem
	switch {
	case errors.Is(err, client.ErrUnknownOutcome):
		return "unknown_outcome"
	case errors.As(err, &p):
		return string(p.Code)
	case errors.Is(err, client.ErrUnavailable):
		return "unreachable"
	default:
		return "other"
	}
}

// IdleUsage is what a server used while it got no requests.
type IdleUsage struct {
	PID       int     `json:"pid"`
	CoreShare float64 `json:"core_share"` // 1 is a whole core
	RSSBytes  int64   `json:"rss_bytes"`
}

// idlePause is the time before the idle servers are measured, in which compactions can end.
const idlePause = 2 * time.Second

// measureIdle measures the servers for d without load.
func measureIdle(ctx context.Context, d time.Duration, pids []int) ([]IdleUsage, error) {
	if d <= 0 {
		return nil, nil
	}
	if !routine.Sleep(ctx, idlePause) {
		return nil, context.Cause(ctx)
	}
	before, err := process.ReadUsages(pids)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if !routine.Sleep(ctx, d) {
		return nil, context.Cause(ctx)
	}
	after, err := process.ReadUsages(pids)
	if err != nil {
		return nil, err
	}
	list := make([]IdleUsage, len(after))
	for i, u := range usageBetween(before, after) {
		list[i] = IdleUsage{PID: u.PID, CoreShare: u.cpu.Seconds() / time.Since(began).Seconds(), RSSBytes: u.RSSBytes}
	}
	return list, nil
}

func printIdle(w io.Writer, list []IdleUsage) error {
	for _, i := range list {
		_, err := fmt.Fprintf(w, "idle: pid %d uses %.1f %% of a core, %.0f MB RSS\n", i.PID, 100*i.CoreShare, float64(i.RSSBytes)/1e6)
		if err != nil {
			return err
		}
	}
	return nil
}

// syncWriter makes a writer safe for concurrent use.
type syncWriter struct {
	mu sync.Mutex // guards w
	w  io.Writer
}

func (s *syncWriter) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.w.Write(b)
}
