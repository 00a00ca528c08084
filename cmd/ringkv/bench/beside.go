package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
)

// Baseline compares a load beside a job, such as a backup, with the same load alone.
type Baseline struct {
	CalmGet  *OpResult `json:"calm_get,omitempty"`
	CalmPut  *OpResult `json:"calm_put,omitempty"`
	GetRatio *Ratio    `json:"get_ratio,omitempty"`
	PutRatio *Ratio    `json:"put_ratio,omitempty"`
}

// runBeside measures the load twice: first alone, and then while job runs again and again. It returns the second result. An error of
// job ends it, unless job was cut off by the end of the load.
func (l *load) runBeside(ctx context.Context, job func(context.Context) error) (*Result, Baseline, error) {
	calm, err := l.run(ctx)
	if err != nil {
		return nil, Baseline{}, err
	}
	var jobErr error
	stop := routine.Start(ctx, func(ctx context.Context) {
		for ctx.Err() == nil && jobErr == nil {
			if err := job(ctx); ctx.Err() == nil {
				jobErr = err
			}
		}
	})
	result, err := l.run(ctx)
	stop()
	if err := cmp.Or(err, jobErr); err != nil {
		return nil, Baseline{}, err
	}
	return result, newBaseline(result, calm), nil
}

func newBaseline(result, calm *Result) Baseline {
	return Baseline{
		CalmGet: calm.Get, CalmPut: calm.Put, GetRatio: newRatio(result.Get, calm.Get), PutRatio: newRatio(result.Put, calm.Put),
	}
}

// print prints the baseline. late is only for the workload expire.
func (b *Baseline) print(out io.Writer, late *OpResult) error {
	w := output.Table(out)
	b.CalmGet.print(w, "baseline "+workloadGet)
	b.CalmPut.print(w, "baseline "+workloadPut)
	late.print(w, "late")
	if err := w.Flush(); err != nil {
		return err
	}
	printRatio(out, workloadGet, b.GetRatio)
	printRatio(out, workloadPut, b.PutRatio)
	return nil
}

// printJobs prints how fast a job was alone and during the load, and the baseline. none says what it means if there was no run.
func printJobs[S fmt.Stringer](out io.Writer, job string, idle S, loaded []S, b *Baseline, none string) error {
	_, _ = fmt.Fprintf(out, "  %s, idle nodes: %v\n", job, idle)
	for _, speed := range loaded {
		_, _ = fmt.Fprintf(out, "  %s, during the load: %v\n", job, speed)
	}
	if len(loaded) == 0 {
		return errors.New(none + " before the end of the load: give a longer --duration")
	}
	return b.print(out, nil)
}
