package service

import (
	"context"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// countTxn adds a transaction to the usage of its client. o is nil after an error.
func countTxn(ctx context.Context, plan *txn.Plan, o *txn.Outcome) {
	r := plan.Request
	used := traffic.Keys{Read: len(r.If)}
	if !r.ReadOnly() {
		used.Commits = len(plan.Parts)
	}
	branch := r.Then
	if o != nil && o.Decision == command.DecideElse {
		branch = r.Else
	}
	for i := range branch {
		if branch[i].Kind.Exclusive() {
			used.Written++
			used.Stored += len(branch[i].Key) + len(branch[i].Value)
		} else {
			used.Read++
		}
		used.Bytes += len(branch[i].Key) + len(branch[i].Value)
	}
	for i := 0; o != nil && i < len(o.Results); i++ {
		result := &o.Results[i]
		used.Listed += len(result.Items)
		used.Written += int(result.Deleted)
		used.Bytes += len(result.Value)
		for j := range result.Items {
			used.Bytes += len(result.Items[j].Key) + len(result.Items[j].Value)
		}
	}
	traffic.Of(ctx).Used(used)
}

// count adds a read to the usage of its client.
func (r *itemRead) count(ctx context.Context) {
	traffic.Of(ctx).Used(traffic.Keys{Read: len(r.plan.Request.Then), Bytes: int(valueBytes(r.sets...))})
}
