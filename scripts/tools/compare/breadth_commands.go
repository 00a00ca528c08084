package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// commandLine returns the arguments with which the command line uses a feature. file is the dataset's export or backup.
func commandLine(j *job.Job, r *rand.Rand, file string) []string {
	key := j.Key(r.IntN(max(j.Count, 1)))
	start := strconv.Itoa(r.IntN(job.MaxAmount * 0.9))
	return map[string][]string{
		"get":        {"get", key},
		"put":        {"put", key, "-"},
		"patch":      {"txn", "--patch", fmt.Sprintf(`%s={"amount":%d}`, key, r.IntN(job.MaxAmount))},
		"add":        {"txn", "--add", key + "=1"},
		"transfer":   {"txn", "--add", key + "=-1", "--add", j.Key(r.IntN(max(j.Count, 1))) + "=1"},
		"lock":       {"lock", j.Scratch, "--", "true"},
		"entries":    {"tail", j.Prefix + "{0}", "--after", "start"},
		"import":     {"import", file + ".ndjson"},
		"export":     {"export", j.Prefix},
		"list":       {"list", j.Prefix, "--values"},
		"csv":        {"list", j.Prefix, "--column", "/state", "--column", "/amount"},
		"du":         {"du", j.Prefix},
		"count":      {"count", j.Prefix},
		"total":      {"totals", j.Prefix, "--group-by", "/state", "--of", "/amount"},
		"backup":     {"backup", "-", "--prefix", j.Prefix},
		"index":      {"index", "create", job.Index, "--prefix", j.Prefix, "--field", "/amount:number"},
		"query-page": {"query", job.Index, "--start", start, "--limit", strconv.Itoa(job.PageRecords), "--values"},
		"query":      {"query", job.Index, "--values"},
		"update-all": {"update-all", j.Prefix, "--progress", j.Scratch + "progress", "--patch", `{"checked":true}`},
		"delete":     {"delete", "--prefix", j.Prefix, "--yes"},
		"restore":    {"restore", file + ".backup", "--prefix", j.Prefix},
	}[j.Feature]
}

// runCommand runs a job through the command line. A command that succeeds counts for all the operations that it was asked for.
func (b *build) runCommand(ctx context.Context, d *dataset, j *job.Job) (done job.Result, err error) {
	r, value, operations := j.Random(), j.Value(), 1
	if (d.input == records || d.journals > 0) && j.Feature != "query-page" {
		operations = d.Count
	}
	began := time.Now()
	done.Operations, err = j.Repeat(func() (int, error) {
		cpu, err := b.command(ctx, value, commandLine(j, r, b.file(d))...)
		done.CPU += cpu
		return operations, err
	})
	done.Elapsed = time.Since(began)
	return done, err
}

// file returns the path of a dataset's files, without their extension.
func (b *build) file(d *dataset) string { return filepath.Join(b.dir, strings.Trim(d.Prefix, "/")) }

// command runs a command, discards its output, and returns its CPU time.
func (b *build) command(ctx context.Context, input []byte, args ...string) (time.Duration, error) {
	var complaints bytes.Buffer
	cmd := exec.CommandContext(ctx, b.binary, args...)
	cmd.Env = []string{"RINGKV_NODES=" + strings.Join(b.addrs(), ","), "PATH=/usr/bin:/bin"}
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &complaints
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, &complaints)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}
