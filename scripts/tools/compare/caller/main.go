// Command caller runs one job of the table breadth over plain HTTP or through the Go SDK. It is a program of its own, with no other
// dependency than ringkv, so that it can be built with the SDK of another commit.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// step uses a feature once, and returns the number of its operations.
type step = func() (int, error)

func main() {
	if err := run(context.Background(), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "caller:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, argument string) error {
	var j job.Job
	if err := json.Unmarshal([]byte(argument), &j); err != nil {
		return err
	}
	c, err := client.New(client.Config{Nodes: j.Nodes})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Exists(ctx, j.Scratch); err != nil { // it connects
		return err
	}
	steps := sdkSteps(ctx, c, &j)
	if j.Interface == "http" {
		steps = httpSteps(ctx, &j)
	}
	cpu, began := ownCPU(), time.Now()
	operations, err := j.Repeat(steps[j.Feature])
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(job.Result{Operations: operations, CPU: ownCPU() - cpu, Elapsed: time.Since(began)})
}

func ownCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it cannot fail with these arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// one counts a call as one operation.
func one[T any](_ T, err error) (int, error) { return 1, err }

// count returns the number of items up to the first error.
func count[T any](items iter.Seq2[T, error]) (n int, _ error) {
	for _, err := range items {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}
