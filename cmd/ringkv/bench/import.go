package bench

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// The workload import imports keys into idle nodes, and then measures the same load twice: first as a baseline, and then while one import
// after the other runs.

// ImportResult is what the workload import measures in addition to the load.
type ImportResult struct {
	Idle   ImportSpeed   `json:"idle"`   // into nodes without other requests
	Loaded []ImportSpeed `json:"loaded"` // during the load
	Baseline
}

// ImportSpeed describes one import.
type ImportSpeed struct {
	Keys    int     `json:"keys"`
	Seconds float64 `json:"seconds"`
}

func (l *load) runImports(ctx context.Context) (*Result, error) {
	if err := l.fillByPartition(ctx); err != nil {
		return nil, err
	}
	var r ImportResult
	var err error
	if r.Idle, err = l.importKeys(ctx, "bench-import/idle/"); err != nil {
		return nil, err
	}
	result, baseline, err := l.runBeside(ctx, func(ctx context.Context) error {
		s, err := l.importKeys(ctx, fmt.Sprintf("bench-import/%d/", len(r.Loaded)))
		if err == nil || s.Keys > 0 && ctx.Err() != nil { // the end of the load cuts off the last one
			r.Loaded = append(r.Loaded, s)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	r.Baseline, result.Import, result.printMore = baseline, &r, r.print
	return result, nil
}

// importKeys writes Config.Keys keys under prefix.
func (l *load) importKeys(ctx context.Context, prefix string) (ImportSpeed, error) {
	value, began := l.workload.value(l.cfg.ValueBytes), time.Now()
	items := func(yield func(client.Item, error) bool) {
		for i := range l.cfg.Keys {
			if !yield(client.Item{Key: fmt.Sprintf("%s%09d", prefix, i), Value: value}, nil) {
				return
			}
		}
	}
	imported, err := l.clients[0].Import(ctx, items, client.ImportOptions{})
	return ImportSpeed{Keys: imported.Written, Seconds: time.Since(began).Seconds()}, err
}

func (r *ImportResult) print(out io.Writer) error {
	return printJobs(out, "import", r.Idle, r.Loaded, &r.Baseline, "no batch of an import was written")
}

func (s ImportSpeed) String() string {
	return fmt.Sprintf("%d keys in %.2f s, %.0f keys/s", s.Keys, s.Seconds, float64(s.Keys)/s.Seconds)
}
