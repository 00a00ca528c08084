package indexes

import (
	"context"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/metric"
)

// Metrics returns the metrics of each index at this node. If the worker does not answer before ctx ends, they are those of the last call.
func (r *Registry) Metrics(ctx context.Context) (all []metric.Sample) {
	progress, err := r.Local(ctx, true)
	if err == nil {
		r.scraped.Store(&progress)
	} else if last := r.scraped.Load(); last != nil {
		progress = *last
	}
	set := r.Known()
	for _, p := range progress {
		if x := set.WithID(p.ID); x != nil {
			all = append(all, metricsOf(x.Name, p, set.HasBeenReady(p.ID))...)
		}
	}
	return all
}

func metricsOf(name string, p fieldindex.Progress, hasBeenReady bool) []metric.Sample {
	return []metric.Sample{
		metric.Gauge("ringkv_index_bytes", p.Bytes,
			"Size of an index's entries before compression, in partitions that this node leads.", "index", name),
		metric.Gauge("ringkv_index_misfits", p.Misfits,
			"Records whose fields do not fit the types of an index, in partitions that this node leads. It counts up to 1,000.", "index", name),
		metric.Gauge("ringkv_index_built_ratio", float64(p.Percent)/100,
			"Progress of an index's build on this node. 1: all its replicas have the index.", "index", name),
		metric.Flag("ringkv_index_first_build", !hasBeenReady,
			"1 until all running nodes have had an index for the first time.", "index", name),
		metric.Flag("ringkv_index_refusing", p.RefusingFor > 0,
			"1 while this node leads a partition that lacks an index. Queries then get 503.", "index", name),
		metric.Gauge("ringkv_index_stalled_seconds", p.StalledFor.Seconds(),
			"Time since this node's builds have last advanced; 0 if it has the index.", "index", name),
	}
}
