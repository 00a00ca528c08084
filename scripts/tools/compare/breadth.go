package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// subject is a running system on which the table breadth uses features.
type subject interface {
	name() string
	servers() *cluster
	// interfaces returns those of a feature's interfaces that it has.
	interfaces(f *feature) []string
	// stage makes what a feature reads besides the stored data. It returns the state in which it leaves the dataset.
	stage(ctx context.Context, d *dataset, f *feature, now state) (state, error)
	// prepare brings a dataset into another state.
	prepare(ctx context.Context, d *dataset, from, to state) error
	// use runs a job. It includes cleanup that the servers would not begin by themselves within seconds.
	use(ctx context.Context, d *dataset, j *job.Job) (job.Result, error)
}

// breadthKey names a row of the table breadth. PostgreSQL has the interface "".
type breadthKey struct{ feature, through, about string }

// breadthRun is one measurement of the table breadth.
type breadthRun struct {
	cfg     *config
	results map[breadthKey]map[string]*row // by system
	jobs    int                            // so far
}

// breadthTable measures each feature through each interface, and prints the table.
func breadthTable(ctx context.Context, cfg *config) error {
	b := &breadthRun{cfg: cfg, results: make(map[breadthKey]map[string]*row)}
	var err error
	for round := 0; round < cfg.rounds && err == nil; round++ {
		for _, s := range cfg.systems {
			if _, isEtcd := s.(etcd); !isEtcd && err == nil {
				err = cfg.withBuild(ctx, s, func(s subject) error { return b.measureAll(ctx, s) })
			}
		}
		if cfg.postgres != "" && err == nil {
			err = cfg.withPeer(ctx, func(s subject) error { return b.measureAll(ctx, s) })
		}
	}
	if len(b.results) == 0 && err == nil {
		return errors.New("-rows, -through and -size select no row of this table")
	}
	return errors.Join(err, b.print(os.Stdout))
}

// measureAll measures the selected features on one system.
func (b *breadthRun) measureAll(ctx context.Context, s subject) error {
	idle, err := idleRate(ctx, s.servers())
	if err != nil {
		return err
	}
	for _, size := range b.cfg.inputSizes {
		states := make(map[input]state)
		for _, f := range features {
			d, exists := drawDataset(f.input, size == "large", b.cfg.seed, b.cfg.manyKeys())
			through := slices.DeleteFunc(s.interfaces(&f), func(name string) bool { return name != "" && !slices.Contains(b.cfg.through, name) })
			if !exists || !b.cfg.wants(f.name) || len(through) == 0 {
				continue
			}
			if err := prepareDataset(ctx, s, &d, &f, states[f.input], idle); err != nil {
				return fmt.Errorf("%s: prepare %s: %w", s.name(), f.name, err)
			}
			for _, name := range through {
				if err := b.measure(ctx, s, &f, &d, name, idle); err != nil {
					return fmt.Errorf("%s: %s through %s: %w", s.name(), f.name, name, err)
				}
			}
			states[f.input] = cmp.Or(f.leaves, stored)
		}
	}
	return nil
}

// manyKeys returns the least number of records of the large size: that of -keys, if it has only one.
func (cfg *config) manyKeys() int {
	if len(cfg.sizes) == 1 {
		return cfg.sizes[0]
	}
	return 1_000_000
}

// prepareDataset brings a dataset into the state that a feature needs, and waits until the servers have cleaned up.
func prepareDataset(ctx context.Context, s subject, d *dataset, f *feature, from state, idle float64) error {
	from, to := cmp.Or(from, absent), cmp.Or(f.needs, stored)
	from, err := s.stage(ctx, d, f, from)
	if err != nil || from == to {
		return err
	}
	if err := s.prepare(ctx, d, from, to); err != nil {
		return err
	}
	return awaitCleanup(ctx, s, idle, from == indexed || to == absent)
}

// measure uses a feature through one interface. The servers' CPU time includes the cleanup, less what they would use if idle.
func (b *breadthRun) measure(ctx context.Context, s subject, f *feature, d *dataset, through string, idle float64) error {
	b.jobs++
	j := d.Job
	j.Feature, j.Interface, j.Scratch = f.name, through, fmt.Sprintf("scratch-%d/", b.jobs)
	if !f.once {
		j.Seconds = b.cfg.duration.Seconds()
	}
	c := s.servers()
	if own, ok := s.(*build); ok && f.name == "consume" {
		if err := cmp.Or(own.client.CreateGroup(ctx, j.Group()), awaitCleanup(ctx, s, idle, false)); err != nil {
			return err
		}
	}
	before, err := c.cpu()
	if err != nil {
		return err
	}
	began := time.Now()
	defer c.profile(ctx, b.cfg.duration)()
	longestWait := func() time.Duration { return 0 }
	if f.name == "restore" && through != "" {
		longestWait = c.startLightClient(ctx)
	}
	done, err := s.use(ctx, d, &j)
	r := &result{ops: done.Operations, elapsed: done.Elapsed, clientCPU: done.CPU, max: longestWait()}
	if err == nil && f.writes {
		err = awaitCleanup(ctx, s, idle, f.sweeps)
	}
	after, errCPU := c.cpu()
	if err := errors.Join(err, errCPU); err != nil {
		return err
	}
	r.serverCPU, r.busiestCPU = after.since(before)
	waited := time.Duration(idle * float64(time.Since(began)))
	r.serverCPU, r.busiestCPU = r.serverCPU-waited, r.busiestCPU-waited/localNodes
	if through == "" {
		r.busiestCPU = after[0] - before[0] - waited/localNodes // the primary
	}
	about := d.about
	if f.name == "query-page" {
		about = fmt.Sprintf("page of %d among %d records", job.PageRecords, d.Count)
	}
	b.add(breadthKey{f.name, through, about}, s.name(), r)
	return nil
}

// idleRate returns the share of a core that all servers use without requests.
func idleRate(ctx context.Context, c *cluster) (float64, error) {
	const length = 2 * time.Second
	sleep(ctx, warmup)
	return usedWithin(ctx, c, length)
}

// usedWithin waits, and returns the share of a core that all servers have used meanwhile.
func usedWithin(ctx context.Context, c *cluster, d time.Duration) (float64, error) {
	before, err := c.cpu()
	if err != nil {
		return 0, err
	}
	if !sleep(ctx, d) {
		return 0, context.Cause(ctx)
	}
	after, err := c.cpu()
	if err != nil {
		return 0, err
	}
	used, _ := after.since(before)
	return used.Seconds() / d.Seconds(), nil
}

// awaitCleanup waits until the servers have been nearly idle for longer than ringkv's engine waits for its next sync. After deletions that
// is the time until its next sweep.
func awaitCleanup(ctx context.Context, s subject, idle float64, deleted bool) error {
	const (
		step   = 400 * time.Millisecond
		margin = 0.08 // of a core
	)
	wanted := 3 * step
	if deleted && strings.HasPrefix(s.name(), "ringkv") {
		wanted = 12 * time.Second
	}
	for quiet := time.Duration(0); quiet < wanted; {
		used, err := usedWithin(ctx, s.servers(), step)
		if err != nil {
			return err
		}
		quiet += step
		if used > idle+margin {
			quiet = 0
		}
	}
	return nil
}
