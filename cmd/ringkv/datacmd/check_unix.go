//go:build unix

package datacmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const (
	replaceNode = `The node does not start with this, or must not vote. If a majority of the nodes run, move the directory away and start the
node again: it gets its data from the others. Otherwise keep the directory, and see "ringkv salvage --help".`
	startNodeAgain = `Start the node: it finds this damage by itself, replaces damaged partitions from the other nodes, and rebuilds damaged
indexes. If damage comes back, replace the disk.
If no other node has these partitions, keep the directory, and see "ringkv salvage --help" and "ringkv lost --help".`
)

// check verifies the data directory of a stopped node.
func (a *app) check(ctx context.Context, dir, temp string) error {
	n, err := a.openStopped(ctx, dir, temp)
	if damage, ok := errors.AsType[*offline.DamageError](err); ok {
		return a.damaged(dir, &offline.Findings{Node: []error{damage}})
	}
	if err != nil {
		return err
	}
	f, err := offline.Check(ctx, n)
	if err := errors.Join(err, n.Close()); err != nil {
		return err
	}
	if f.Damaged() {
		return a.damaged(dir, f)
	}
	return a.Printf("%s: no damage in %s with %d keys, and %d log entries\n", n.Name, cli.Counted(f.Partitions, "partition"), f.Keys, f.Entries)
}

// damaged prints what is damaged and what to do.
func (a *app) damaged(dir string, f *offline.Findings) error {
	for _, part := range []struct {
		found  []error
		remedy string
	}{{f.Node, replaceNode}, {f.Replicas, startNodeAgain}} {
		for _, err := range part.found {
			_, _ = fmt.Fprintln(a.Stdout, err) // the exit code says it as well
		}
		if len(part.found) > 0 {
			_, _ = fmt.Fprintln(a.Stdout, part.remedy)
		}
	}
	return fmt.Errorf("%s is damaged", dir)
}
