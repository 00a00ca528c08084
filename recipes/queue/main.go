// A queue with delays, timeouts and retries, for many workers. Each job counts exactly once, even if workers or nodes die.
//
//	go run ./recipes/queue create-index                         # once, with an admin token if the cluster is secured
//	go run ./recipes/queue add 0 "write to Ada" "write to Bob"  # adds jobs that are due in 0 seconds
//	go run ./recipes/queue work                                 # works until Ctrl-C; start as many as you like
//	ringkv query queue-by-due --equal-null                      # lists the jobs that the workers have given up
//
// A job is a record with the time at which it is due. Claim moves that time to the end of a lease, so the job of a dead or slow worker
// becomes due again. A job that is given up stays, without a due time. To revive it, patch "due" to a time and "attempts" to 0.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	jobs        = "queue/"
	index       = "queue-by-due"
	timeout     = 5 * time.Second // of one attempt
	maxAttempts = 3
)

type job struct {
	Text     string    `json:"text"`
	Due      time.Time `json:"due"`
	Attempts int       `json:"attempts"`
}

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	if err := run(context.Background(), c, os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, c *client.Client, args []string) error {
	switch {
	case len(args) == 1 && args[0] == "create-index":
		return c.CreateIndex(ctx, api.Index{Name: index, Prefix: jobs, Fields: []api.IndexField{{Field: "/due", Type: "time"}}})
	case len(args) > 2 && args[0] == "add":
		if seconds, err := strconv.ParseUint(args[1], 10, 32); err == nil {
			return add(ctx, c, time.Duration(seconds)*time.Second, args[2:])
		}
	case len(args) == 1 && args[0] == "work":
		return work(ctx, c, func(text string) (string, error) { return strings.ToUpper(text), nil })
	}
	return errors.New("usage: queue create-index | add SECONDS TEXT... | work")
}

// add adds all of the jobs, or none.
func add(ctx context.Context, c *client.Client, delay time.Duration, texts []string) error {
	txn := client.NewTxn(client.ExactlyOnce())
	for _, text := range texts {
		txn.PutJSON(jobs+rand.Text(), job{Text: text, Due: time.Now().Add(delay).UTC()})
	}
	_, err := c.Transact(ctx, txn)
	return err
}

// work does jobs until ctx ends. do may run again for the same job, so its effects outside the cluster must be safe to repeat.
func work(ctx context.Context, c *client.Client, do func(text string) (string, error)) error {
	for item, err := range c.Claim(ctx, index, client.ClaimOptions{Lease: timeout}) {
		if err != nil {
			return err
		}
		if err := attempt(ctx, c, item, do); err != nil {
			log.Printf("%s: %v", item.Key, err) // another worker has taken the job, or will after the lease
		}
	}
	return nil
}

// attempt does a claimed job. Each write is conditional on the version, so a worker that has lost the job changes nothing.
func attempt(ctx context.Context, c *client.Client, item client.Item, do func(string) (string, error)) error {
	var j job
	if err := item.JSON(&j); err != nil {
		return err
	}
	if j.Attempts >= maxAttempts {
		_, err := c.Patch(ctx, item.Key, map[string]any{"due": nil}, client.IfMatch(item.Version))
		return err
	}
	j.Attempts++ // is stored before the work, so that a job that kills its worker is counted too
	counted, err := c.Patch(ctx, item.Key, map[string]any{"attempts": j.Attempts}, client.IfMatch(item.Version))
	if err != nil {
		return err
	}
	finish := client.NewTxn().IfVersion(item.Key, counted.Version)
	if result, err := do(j.Text); err != nil {
		finish.Patch(item.Key, map[string]any{"error": err.Error(), "due": time.Now().Add(time.Duration(j.Attempts) * time.Second).UTC()})
	} else {
		finish.Delete(item.Key).Put("results/"+strings.TrimPrefix(item.Key, jobs), []byte(result)).Add("jobs-done", 1)
	}
	_, err = c.Transact(ctx, finish)
	return err
}
