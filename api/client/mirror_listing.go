package client

import (
	"context"
	"errors"
	"sync"
)

// followByListing replaces Mirror.follow if the stream of the state breaks, because a listing repeats only a page then. It fills a copy
// by a listing and by all changes since that began. Both run at the same time, so that a long listing does not make the watch fall behind.
func (m *Mirror) followByListing(complete chan<- error) error {
	next := newMirrorCopy()
	w, err := m.c.Watch(m.life, m.prefix)
	if err != nil {
		return err
	}
	defer w.Close()
	ctx, cancel := context.WithCancelCause(m.life)
	defer cancel(nil)
	var listing sync.WaitGroup
	defer listing.Wait()
	defer cancel(nil)
	listing.Go(func() {
		if err := m.list(ctx, next); err != nil {
			cancel(err)
			return
		}
		m.show(next, complete)
	})
	for {
		e, err := w.Next(ctx)
		if err == nil {
			err = m.apply(ctx, next, &e)
		}
		if failed := (*Error)(nil); err != nil && errors.As(context.Cause(ctx), &failed) {
			return failed // of the listing
		}
		if err != nil {
			return err
		}
	}
}

func (m *Mirror) list(ctx context.Context, next *mirrorCopy) error {
	for item, err := range m.c.List(ctx, ListOptions{Prefix: m.prefix}) {
		if err != nil {
			return err
		}
		next.put(&item)
	}
	return nil
}
