//go:build unix

package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
)

// salvage writes a backup of what the nodes' directories have, and reports on standard error what it may lack.
func (a *app) salvage(ctx context.Context, dirs []string, temp string, w io.Writer) (foundLoss bool, err error) {
	var nodes []*offline.Node
	defer func() {
		for _, n := range nodes {
			err = errors.Join(err, n.Close())
		}
	}()
	for _, dir := range dirs {
		n, err := a.openStopped(ctx, dir, temp)
		if err != nil {
			if len(dirs) > 1 {
				err = fmt.Errorf("%w\nIf you leave it out, the other directories may be enough", err)
			}
			return false, err
		}
		nodes = append(nodes, n)
	}
	p := a.NewProgress("written")
	r, err := offline.Salvage(ctx, nodes, io.MultiWriter(w, p))
	p.End()
	if err != nil {
		return false, err
	}
	has := contentsWithIndexes(r.Keys, r.Bytes, r.Indexes)
	_, _ = fmt.Fprintf(a.Stderr, "Salvaged %s.\n%s", has, r.Text(nodes, time.Now())) // the backup is complete without it
	return r.FoundLoss(nodes), nil
}

// openStopped copies the directory of a stopped node and opens the copy.
func (a *app) openStopped(ctx context.Context, dir, temp string) (*offline.Node, error) {
	p := a.NewProgress(dir + ": copied")
	defer p.End()
	return offline.Open(ctx, dir, offline.Options{Temp: temp, Copied: func(bytes int) { p.Add(bytes, 0) }})
}
