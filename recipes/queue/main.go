// A queue for many workers. Each job counts exactly once, also if workers or nodes die.
//
//	go run ./recipes/queue add "write to Ada" "write to Bob"    # adds jobs
//	go run ./recipes/queue                                      # works until Ctrl-C; start as many as you like
//
// A job is a key in one of several lanes, below jobs/{LANE}/. One request leases a lane and lists its oldest jobs. The worker does
// them, and a second request deletes them and stores the results. If it dies before that, its lease ends after 5 s, and another worker
// does the jobs again. If a job may be lost with its worker, List and DeleteFirst in one transaction are all that a queue needs.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

const (
	lanes = 8 // so many workers can work at once
	batch = 3 // jobs that a worker takes; it must do them within its lease
)

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	if len(os.Args) > 1 && os.Args[1] == "add" {
		err = add(ctx, c, os.Args[2:])
	} else {
		err = work(ctx, c)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// add adds jobs. In each lane the oldest jobs are done first.
func add(ctx context.Context, c *client.Client, jobs []string) error {
	for _, text := range jobs {
		key := fmt.Sprintf("jobs/{%d}/%d-%08x", rand.IntN(lanes), time.Now().UnixNano(), rand.Uint32())
		if _, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).Put(key, []byte(text))); err != nil {
			return err
		}
	}
	return nil
}

// work does jobs for ever.
func work(ctx context.Context, c *client.Client) error {
	jobs, err := c.Mirror(ctx, "jobs/")
	if err != nil {
		return err
	}
	for {
		changed := jobs.Changed()
		for lane := 0; lane < lanes && jobs.Len() > 0; lane++ {
			if err := workOn(ctx, c, lane); err != nil && !errors.Is(err, client.ErrConditionFailed) {
				log.Print(err) // the jobs stay in the queue
			}
		}
		select {
		case <-changed:
		case <-time.After(time.Second): // perhaps a worker has died
		}
	}
}

// workOn does the oldest jobs of a lane. A condition fails if the lane is empty, or if another worker has it.
func workOn(ctx context.Context, c *client.Client, lane int) error {
	lease, jobs := fmt.Sprintf("leases/{%d}", lane), client.Range{Prefix: fmt.Sprintf("jobs/{%d}/", lane)}
	taken, err := c.Transact(ctx, client.NewTxn().IfAbsent(lease).IfCount(jobs, 1, client.NoMax).
		Put(lease, nil, client.TTL(5*time.Second)).List(jobs, batch))
	if err != nil || taken.Lost {
		return err // the TTL ends a lease that nobody knows of
	}
	done := client.NewTxn().IfVersion(lease, taken.Results[0].Version).Delete(lease)
	for _, job := range taken.Results[1].Items {
		result := strings.ToUpper(string(job.Value)) // the work; it may run again for the same job
		done.Delete(job.Key).Put(strings.Replace(job.Key, "jobs/", "results/", 1), []byte(result)).Add("jobs-done", 1)
	}
	_, err = c.Transact(ctx, done)
	return err
}
