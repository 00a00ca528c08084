package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

func scriptClient(ts *testscript.TestScript) *client.Client {
	c, err := client.New(client.Config{Nodes: ts.Value(clusterKey{}).(*clienttest.Cluster).Addrs(), Direct: true})
	ts.Check(err)
	ts.Defer(func() { _ = c.Close() })
	return c
}

// scriptAppends implements "appends KEY JOURNALS VALUE…": it appends the values to so many journals. A % in KEY stands for their numbers.
func scriptAppends(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts)
	journals, err := strconv.Atoi(args[1])
	ts.Check(err)
	for i := range journals {
		t := client.NewTxn()
		for _, value := range args[2:] {
			t.Append(strings.ReplaceAll(args[0], "%", strconv.Itoa(i)), []byte(value))
		}
		_, err := c.Transact(context.Background(), t)
		ts.Check(err)
	}
}

// scriptConsume implements "consume JOURNALS POSITIONS": it runs a worker until each journal is at its last number, or has a problem. The
// worker fails at the value "bad". It appends other values to the journal done/NAME.
func scriptConsume(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	g := client.Group{Journals: args[0], Positions: args[1], OnProblem: func(client.JournalProblem) {}}
	changes, err := c.Watch(ctx, g.Positions)
	ts.Check(err)
	defer changes.Close()
	defer routine.Start(ctx, func(ctx context.Context) {
		_ = c.Consume(ctx, g, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			if string(e.Value) == "bad" {
				return errors.New("cannot parse it")
			}
			tx.Append("done/"+e.Name, e.Value)
			return nil
		})
	})()
	for {
		busy := "the creation"
		if definition, _ := c.Get(ctx, g.Positions+keyformat.GroupJournals); bytes.Contains(definition.Value, []byte(`"state":"active"`)) {
			busy = ""
		}
		for j, err := range c.Journals(ctx, g) {
			ts.Check(err)
			unstored := j.Problem != nil && j.Problem.Stopped() && j.Problem.Err != nil
			if unstored || j.Problem == nil && (j.Position == nil || j.Position.Number != j.Last) {
				busy = j.Name
			}
		}
		if busy == "" {
			return
		}
		if _, err := changes.Next(ctx); err != nil {
			ts.Check(fmt.Errorf("waiting for %s: %w", busy, err))
		}
	}
}
