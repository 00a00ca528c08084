package datacmd

import (
	"context"
	"io"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// checkMerged calls check with a backup of the keys of a moment that have a prefix.
func checkMerged(ctx context.Context, moment *archive.Moment, prefix string, check func(backup io.Reader) error) error {
	backup, w := io.Pipe()
	checked := make(chan error, 1)
	go func() {
		checked <- check(backup)
		_ = backup.Close() // ends the merge
	}()
	_, err := moment.Write(ctx, w, prefix, nil)
	w.CloseWithError(err)
	return <-checked
}
