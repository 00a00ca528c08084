package datacmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/redissource"
)

// importRedis imports the keys of a running Redis.
func (a *app) importRedis(cmd *cobra.Command, f *importFlags, url string) error {
	for _, name := range []string{"encoding", "format", "key-column", "value-column", "key-field", "as-data"} {
		if cmd.Flags().Changed(name) {
			return cli.UsageError(cmd, fmt.Errorf("--%s applies only to files: leave it out", name))
		}
	}
	server, err := redissource.New(url, a.Getenv("REDISCLI_AUTH"))
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	defer server.Close()
	if !f.dryRun {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return a.copyRedis(ctx, f, server, c) })
	}
	found, err := a.checkRedis(cmd.Context(), f, server, io.Discard)
	if err != nil {
		return err
	}
	return a.printImported(f, "would import", client.ImportResult{Written: found.keys}, found)
}

// copyRedis reads the server once, into a temporary file. So the keys that are written are those that were checked.
func (a *app) copyRedis(ctx context.Context, f *importFlags, server *redissource.Server, c *client.Client) error {
	if _, err := c.Cluster(ctx); err != nil { // a wrong address or token must not show only after a long read
		return err
	}
	file, remove, err := createSpool()
	if err != nil {
		return err
	}
	defer remove()
	found, err := a.checkRedis(ctx, f, server, spoolWriter{file})
	if err != nil {
		return err
	}
	restore, err := a.newImport(ctx, c, f, &found.survey, newRedisRecords(file, found.keys).all, client.ImportOptions{IfAbsent: f.ifAbsent})
	if err != nil {
		return err
	}
	records := newRedisRecords(file, found.keys)
	p := a.NewKeyProgress("imported")
	var all liverestore.Result
	for err == nil && records.left > 0 {
		all, err = restore.Run(ctx, records.round)
		p.Set(int64(found.keys-records.left), int64(found.keys))
	}
	if p.End(); err != nil {
		return found.interrupted(&all, err)
	}
	found.expired = records.expired
	return a.endImport(f, &all, 0, found)
}

// checkRedis copies the records of all keys to out. It prints the keys that are refused, which are an error without --skip-bad.
func (a *app) checkRedis(ctx context.Context, f *importFlags, server *redissource.Server, out io.Writer) (fileCheck, error) {
	defer context.AfterFunc(ctx, server.Close)()
	found, err := a.readRedis(ctx, f, server, out)
	if failed, ok := errors.AsType[*spoolError](err); ok {
		return found, failed
	}
	code := cli.ExitUsage
	switch {
	case err != nil:
		err = cmp.Or(ctx.Err(), err)
		code = cli.ExitCode(err)
	case found.bad > 0 && !f.skipBad:
		err = fmt.Errorf("%d of %d keys cannot be imported: change them in Redis, or leave them out with --skip-bad", found.bad, found.bad+found.keys)
	case server.Written() && !f.partial:
		err = errors.New("clients are writing to it: stop them and import again, or accept the loss of their changes with --allow-partial")
	case found.bad+found.keys == 0:
		err = errors.New("it has no keys: check the URL, and that the server has found its file")
	default:
		return found, nil
	}
	// The cause is not wrapped: WithClient would take a failure of the network for one of a node.
	return found, &cli.CodedError{Code: code, Err: fmt.Errorf("%v: nothing was written: %s", server, err.Error())}
}

func (a *app) readRedis(ctx context.Context, f *importFlags, server *redissource.Server, out io.Writer) (fileCheck, error) {
	found := fileCheck{format: "Redis", unit: "keys"}
	p := a.NewKeyProgress("checked")
	defer p.End()
	say := func(format string, args ...any) {
		p.End()
		_, _ = fmt.Fprintf(a.Stderr, "ringkv: "+format+"\n", args...)
	}
	if err := server.Connect(ctx, func() { say("waiting until Redis has loaded its data") }); err != nil {
		return found, err
	}
	if why := server.Partial(); why != "" && !f.partial {
		return found, &cli.CodedError{Code: cli.ExitUsage, Err: errors.New(why)}
	}
	buffer := bufio.NewWriter(out)
	records, total, refused := gob.NewEncoder(buffer), server.Size(), make(map[string]int)
	err := server.Read(ctx, f.prefix, func(k *redissource.Key) error {
		p.Set(int64(found.keys+found.bad), total)
		if k.Refusal == "" {
			found.keys++
			return records.Encode(&k.Record)
		}
		found.bad++
		if refused[k.Refusal]++; refused[k.Refusal] <= maxBadRows || f.skipBad {
			say("database %d, key %.200q: %s", k.Database, k.Name, k.Refusal)
		}
		return nil
	})
	if err != nil {
		return found, err
	}
	for _, reason := range slices.Sorted(maps.Keys(refused)) {
		say("%d in all: %s", refused[reason], reason)
	}
	for _, note := range server.Notes() {
		say("%s", note)
	}
	return found, buffer.Flush()
}

// importRound is how long one call of Import gets items. Import holds an item until the batch of its partition is full, and a TTL begins
// with the write. Without rounds, a key of a quiet partition would expire late by the time of the whole import.
const importRound = time.Second

// redisRecords reads what checkRedis has copied.
type redisRecords struct {
	in            *gob.Decoder
	left, expired int
}

func newRedisRecords(file io.ReaderAt, keys int) *redisRecords {
	return &redisRecords{in: gob.NewDecoder(io.NewSectionReader(file, 0, math.MaxInt64)), left: keys}
}

// round yields the next items for importRound.
func (r *redisRecords) round(yield func(client.Item, error) bool) {
	start := time.Now()
	for item, err := range r.all {
		if !yield(item, err) || time.Since(start) >= importRound {
			return
		}
	}
}

// all yields the remaining items, each with the TTL that it has left.
func (r *redisRecords) all(yield func(client.Item, error) bool) {
	for r.left > 0 {
		var record redissource.Record
		err := r.in.Decode(&record)
		r.left--
		item := client.Item{Key: record.Key, Value: record.Value, ContentType: record.ContentType}
		if err == nil && !record.Deadline.IsZero() {
			left := time.Until(record.Deadline)
			if left <= 0 {
				r.expired++
				continue
			}
			item.TTL = min(left.Truncate(time.Millisecond)+time.Millisecond, api.MaxTTL)
		}
		if !yield(item, err) {
			return
		}
	}
}
