package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// build is a cluster of ringkv with the clients of its own commit. They lie beside its binary: BINARY-caller, and the directory
// BINARY-python.
type build struct {
	*cluster
	binary string
	script string // breadth.py
	dir    string // for files
	client *client.Client
}

// withBuild calls fn with a new cluster of s, which is a build of ringkv.
func (cfg *config) withBuild(ctx context.Context, s system, fn func(subject) error) error {
	c, err := startCluster(ctx, withRedisPorts{s}, localNodes, cfg.dir)
	if err != nil {
		return err
	}
	c.profiles = cfg.profiles
	b := &build{cluster: c, binary: c.nodes[0].command[0], script: "scripts/tools/compare/breadth.py", dir: filepath.Join(cfg.dir, "files")}
	b.client, err = client.New(client.Config{Nodes: c.addrs()})
	if err = cmp.Or(err, os.Mkdir(b.dir, 0o700)); err == nil {
		err = errors.Join(fn(b), b.client.Close())
	}
	return errors.Join(err, c.stop(), os.RemoveAll(b.dir))
}

func (b *build) name() string                   { return b.system.name() }
func (b *build) servers() *cluster              { return b.cluster }
func (b *build) interfaces(f *feature) []string { return strings.Fields(f.interfaces) }

// stage writes the files of an import and a restore. It takes the backup before the delete that precedes the restore.
func (b *build) stage(ctx context.Context, d *dataset, f *feature, now state) (state, error) {
	backup := b.file(d) + ".backup"
	_, noBackup := os.Stat(backup)
	switch {
	case f.name == "import":
		return now, writeExport(b.file(d)+".ndjson", d)
	case noBackup == nil || f.name != "delete" && f.name != "restore":
		return now, nil
	case now == absent:
		if err := b.prepare(ctx, d, absent, stored); err != nil {
			return now, err
		}
		now = stored
	}
	_, err := b.command(ctx, nil, "backup", backup, "--prefix", d.Prefix)
	return now, errors.Join(err, awaitCleanup(ctx, b, 0, false))
}

func (b *build) prepare(ctx context.Context, d *dataset, from, to state) (err error) {
	if d.journals > 0 {
		return b.appendEntries(ctx, d)
	}
	switch from {
	case absent:
		_, err = b.client.Import(ctx, func(yield func(client.Item, error) bool) {
			d.each(func(key string, value []byte) bool { return yield(client.Item{Key: key, Value: value}, nil) })
		}, client.ImportOptions{})
	case indexed:
		err = b.client.DropIndex(ctx, job.Index)
	case stored:
	}
	switch {
	case err != nil:
		return err
	case to == indexed:
		_, err = b.runCommand(ctx, d, &job.Job{Feature: "index", Prefix: d.Prefix})
	case to == absent:
		_, err = b.client.DeletePrefix(ctx, d.Prefix)
	}
	return err
}

// appendEntries creates the journals of a dataset.
func (b *build) appendEntries(ctx context.Context, d *dataset) error {
	const writers, txnEntries = 64, 100
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(writers)
	t, entries, journal := client.NewTxn(), 0, ""
	flush := func() {
		full := t
		g.Go(func() error {
			_, err := b.client.Transact(ctx, full)
			return err
		})
		t, entries = client.NewTxn(), 0
	}
	d.each(func(key string, value []byte) bool {
		if entries == txnEntries || entries > 0 && key != journal {
			flush()
		}
		t.Append(key, value)
		entries++
		journal = key
		return ctx.Err() == nil
	})
	flush()
	return g.Wait()
}

func (b *build) use(ctx context.Context, d *dataset, j *job.Job) (r job.Result, err error) {
	j.Nodes, j.Redis = b.addrs(), b.nodes[0].redis
	switch j.Interface {
	case "cli":
		return b.runCommand(ctx, d, j)
	case "redis-server":
		server, err := b.startRedis(ctx)
		if err != nil {
			return r, err
		}
		defer server.end(os.Kill)
		j.Redis = server.addr
	}
	argument, err := json.Marshal(j)
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, b.binary+"-caller", string(argument))
	if j.Interface != "http" && j.Interface != "sdk" {
		cmd = exec.CommandContext(ctx, "/usr/bin/python3", "-B", b.script, string(argument)) // the one that has Debian's packages
		cmd.Env = []string{"PYTHONPATH=" + b.binary + "-python"}
	}
	text, err := output(cmd)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, fmt.Errorf("%w: %s", err, text)
	}
	return r, d.checkOperations(j, r.Operations)
}

// checkOperations returns an error if a feature that reads all of a dataset has returned another number of items.
func (d *dataset) checkOperations(j *job.Job, operations int) error {
	if (d.input == records || d.journals > 0) && j.Feature != "query-page" && operations%d.Count != 0 {
		return fmt.Errorf("%d items, but the input has %d", operations, d.Count)
	}
	return nil
}

func (b *build) startRedis(ctx context.Context) (*node, error) {
	addrs, err := localcluster.FreeAddrs(ctx, 1)
	if err != nil {
		return nil, err
	}
	host, port, _ := strings.Cut(addrs[0], ":")
	n := &node{name: "redis", addr: addrs[0], dir: filepath.Join(b.dir, "redis"), log: filepath.Join(b.dir, "redis.log")}
	n.command = []string{"redis-server", "--bind", host, "--port", port, "--save", "", "--dir", b.dir}
	if err := n.start(); err != nil {
		return nil, err
	}
	for exec.CommandContext(ctx, "redis-cli", "-h", host, "-p", port, "ping").Run() != nil && n.check() == nil {
		if !sleep(ctx, probePause) {
			break
		}
	}
	return n, n.check()
}

// writeExport writes a dataset in the format of an export.
func writeExport(path string, d *dataset) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	d.each(func(key string, value []byte) bool {
		_, err = fmt.Fprintf(out, "{\"key\":%q,\"value\":%q}\n", key, value) // these are ASCII, which Go quotes as JSON does
		return err == nil
	})
	fmt.Fprintf(out, "{\"end\":true,\"count\":%d}\n", d.Count)
	return errors.Join(err, out.Flush(), file.Close())
}

// startLightClient sends ten puts a second. The function that it returns ends that, and returns the longest time of a put.
func (c *cluster) startLightClient(ctx context.Context) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	longest := make(chan time.Duration)
	go func() {
		var most time.Duration
		for i := 0; sleep(ctx, 100*time.Millisecond); i++ {
			began := time.Now()
			for putAsBystander(ctx, c.nodes[i%len(c.nodes)]) != nil && sleep(ctx, probePause) {
				say("a put of the light client has failed, and is repeated")
			}
			most = max(most, time.Since(began))
		}
		longest <- most
	}()
	return func() time.Duration {
		cancel()
		return <-longest
	}
}
