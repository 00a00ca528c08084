// Package batches collects the writes of a bulk operation into batches that have one partition each. It makes no request itself.
package batches

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
)

const (
	// maxItems and maxBytes bound one batch. Larger ones gain little, and delay the other requests of their partition.
	maxItems = 160
	maxBytes = 512 << 10
	// parallel is how many batches are on their way at a time.
	parallel = 8
	// waitingBytes bounds the batches that are being filled, one for each partition.
	waitingBytes = 32 << 20
	// ItemBytes is about what an item takes in memory beside its key and value.
	ItemBytes = 200
)

// Send passes the items that fill adds to send, several batches at a time, and returns the first error of either. The items of a partition
// are sent in the order of add. locate returns an item's partition, and the length of its key and value.
//
// add waits while too many batches are on their way. It returns the error of an earlier batch, after which nothing is sent.
func Send[T any](partitions int, locate func(T) (int, int), send func([]T) error, fill func(add func(T) error) error) error {
	s := &sender[T]{send: send, lanes: make([]lane[T], partitions)}
	s.group.SetLimit(parallel)
	s.failed, s.fail = context.WithCancelCause(context.Background())
	defer s.fail(nil)
	err := fill(func(item T) error {
		partition, bytes := locate(item)
		s.add(&s.lanes[partition], item, bytes+ItemBytes)
		return context.Cause(s.failed)
	})
	if err != nil {
		s.fail(err)
	}
	for p := range s.lanes {
		s.flush(&s.lanes[p])
	}
	return cmp.Or(err, s.group.Wait())
}

// sender is one call of Send.
type sender[T any] struct {
	send    func([]T) error
	lanes   []lane[T] // by partition; used by the goroutine that calls Send
	waiting int       // bytes in lanes
	group   errgroup.Group
	failed  context.Context //nolint:containedctx // ends with the first error, which is its cause
	fail    context.CancelCauseFunc
}

// lane has the next batch of a partition.
type lane[T any] struct {
	batch []T
	bytes int
	sent  chan struct{} // closed when the batch before it has ended; nil if there was none
}

func (s *sender[T]) add(l *lane[T], item T, size int) {
	if l.bytes+size > maxBytes {
		s.flush(l)
	}
	l.batch, l.bytes, s.waiting = append(l.batch, item), l.bytes+size, s.waiting+size
	switch {
	case len(l.batch) >= maxItems:
		s.flush(l)
	case s.waiting > waitingBytes:
		s.flush(s.largest())
	}
}

func (s *sender[T]) largest() *lane[T] {
	most := &s.lanes[0]
	for p := range s.lanes {
		if s.lanes[p].bytes > most.bytes {
			most = &s.lanes[p]
		}
	}
	return most
}

// flush sends the batch of a partition after the one before it. After an error it sends nothing.
func (s *sender[T]) flush(l *lane[T]) {
	if len(l.batch) == 0 {
		return
	}
	if l.sent != nil {
		select {
		case <-l.sent:
		case <-s.failed.Done(): // the batch before it may never end
			return
		}
	}
	batch, sent := l.batch, make(chan struct{})
	s.waiting -= l.bytes
	*l = lane[T]{sent: sent}
	s.group.Go(func() (err error) {
		defer close(sent)
		if s.failed.Err() == nil {
			err = s.send(batch)
		}
		if err != nil {
			s.fail(err)
		}
		return err
	})
}
