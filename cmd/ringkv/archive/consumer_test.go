package archive_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
)

// consumer keeps a copy from Changes, as the manual says. At each commit it compares the copy with the model's cut.
type consumer struct {
	w      *world
	prefix string
	end    func() // of the running follower; nil if none runs

	mu       sync.Mutex       // guards the rest
	keys     map[string]entry // as of the last commit, without TTLs
	pending  map[string]entry // nil directly after a commit
	isReset  bool             // pending began with a reset
	cursor   string
	number   uint64
	commits  int
	resets   int
	warnings []string
	exited   error // of the follower, if it has ended by itself
}

var errWrongCopy = errors.New("the copy is wrong")

func (w *world) newConsumer(prefix string) *consumer {
	return &consumer{w: w, prefix: prefix, keys: map[string]entry{}}
}

func (c *consumer) take(e *archive.Event) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		c.pending, c.isReset = maps.Clone(c.keys), false
	}
	switch e.Kind {
	case archive.Reset:
		clear(c.pending)
		c.isReset = true
	case archive.Put:
		c.pending[string(e.Item.Key)] = entry{value: string(e.Item.Value), version: uint64(e.Item.Version)}
	case archive.Delete:
		delete(c.pending, string(e.Item.Key))
	case archive.Commit:
		return c.commit(e)
	default:
		return fmt.Errorf("%w: event %q", errWrongCopy, e.Kind)
	}
	return nil
}

func (c *consumer) commit(e *archive.Event) error {
	if want := c.w.cluster.keysAt(e.At.Number, c.prefix); !maps.Equal(c.pending, want) {
		return fmt.Errorf("%w at %s: it has\n%.500s, want\n%.500s", errWrongCopy, e.At.Name, fmt.Sprint(c.pending), fmt.Sprint(want))
	}
	if e.At.Number <= c.number && !c.isReset {
		return fmt.Errorf("%w: %s follows number %d", errWrongCopy, e.At.Name, c.number)
	}
	if c.isReset {
		c.resets++
	}
	c.keys, c.pending, c.cursor, c.number = c.pending, nil, e.Cursor, e.At.Number
	c.commits++
	return nil
}

// keysAt returns the keys with a prefix at the newest cut with a number, without TTLs.
func (c *cluster) keysAt(number uint64, prefix string) map[string]entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := uint64(len(c.cuts))
	for id > 0 && c.cuts[id].number != number {
		id--
	}
	keys := map[string]entry{}
	for key, e := range c.cuts[id].keys {
		if strings.HasPrefix(key, prefix) {
			keys[key] = entry{value: e.value, version: e.version}
		}
	}
	return keys
}

// read continues at the cursor, if there is one. It discards the events that no commit follows.
func (c *consumer) read(ctx context.Context, t archive.Target, q archive.Query) error {
	c.mu.Lock()
	c.pending, q.Prefix, q.After = nil, c.prefix, c.cursor
	c.mu.Unlock()
	q.Warn = func(err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.warnings = append(c.warnings, err.Error())
	}
	return archive.Changes(ctx, t, c.w.key, q, c.take)
}

// follow starts a follower, which stop ends.
func (c *consumer) follow(t archive.Target, initial bool) {
	c.end = routine.Start(context.Background(), func(ctx context.Context) {
		if err := c.read(ctx, t, archive.Query{Initial: initial, Follow: true}); ctx.Err() == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.exited = err
		}
	})
}

func (c *consumer) stop() {
	if c.end != nil {
		c.end()
		c.end = nil
	}
}

// warned returns the warnings so far.
func (c *consumer) warned() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.warnings
}

// exit returns and forgets the error with which the follower has ended.
func (c *consumer) exit() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err, c.exited = c.exited, nil
	return err
}

// restartOrPause stops the follower if die is 0, and starts a stopped one if it is above 6. Only pruning during a merge may end it.
func (c *consumer) restartOrPause(die int) {
	err := c.exit()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.w.t.Fatalf("the follower has ended: %v\n%s", err, strings.Join(c.w.target.names(""), "\n"))
	}
	if die == 0 || err != nil {
		c.stop()
	}
	if die > 6 && c.end == nil {
		c.follow(c.w.target, true)
	}
}

func (c *consumer) isCurrent() (current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.w.cluster.change(func() { current = c.number == c.w.cluster.position().Number() })
	return current
}

// catchUp requires that the follower reaches the cluster's state. Each gap may take it two --max-lag.
func (c *consumer) catchUp() {
	for began := time.Now(); !c.isCurrent(); c.w.pass(10 * time.Second) {
		if c.restartOrPause(9); time.Since(began) > time.Hour {
			c.w.t.Fatalf("the follower stays at number %d\n%s", c.number, strings.Join(c.w.target.names(""), "\n"))
		}
	}
}

// fromStart returns a query for everything since the oldest full backup.
func (w *world) fromStart() archive.Query {
	return archive.Query{Since: new(archive.Number(w.oldestRestorable())), Initial: true}
}

func (w *world) oldestRestorable() uint64 { return numberOf(w.target.names(".backup")[0]) }

// checkChanges reads a copy of the world's archive from its start. A consumer without Initial must stop exactly where one with it resets.
func (w *world) checkChanges(t archive.Target) {
	ctx, all := context.Background(), w.newConsumer("")
	if err := all.read(ctx, t, w.fromStart()); err != nil || !all.isCurrent() {
		w.t.Fatalf("the changes end at number %d: %v\n%s", all.number, err, strings.Join(w.target.names(""), "\n"))
	}
	strict, q := w.newConsumer(""), w.fromStart()
	q.Until = *q.Since
	if err := strict.read(ctx, t, q); err != nil || strict.commits != 1 {
		w.t.Fatalf("the first state: %v, %d commits", err, strict.commits)
	}
	err := strict.read(ctx, t, archive.Query{})
	if isGap := errors.As(err, new(*archive.GapError)); isGap != (all.resets > 1) || !isGap && (err != nil || !strict.isCurrent()) {
		w.t.Fatalf("with Initial there are %d resets, and without it the changes end at %d: %v", all.resets, strict.number, err)
	}
}

// checkChangesAfterDamage damages or removes files of changes. A consumer may then fail, but it gets no wrong commit, and no false success.
func (w *world) checkChangesAfterDamage(t *rapid.T) {
	names := slices.DeleteFunc(w.target.names(".changes"), func(name string) bool { return numberOf(name) <= w.oldestRestorable() })
	for range min(len(names), 4) {
		broken := w.target.copy()
		name := rapid.SampledFrom(names).Draw(t, "damaged file")
		if tenth := rapid.IntRange(0, 12).Draw(t, "place"); tenth < 10 {
			content := bytes.Clone(broken.files[name])
			content[len(content)*tenth/10] ^= 4
			broken.files[name] = content
		} else {
			delete(broken.files, name)
		}
		c, last := w.newConsumer(""), broken.names(".changes")
		err := c.read(context.Background(), broken, w.fromStart())
		reported := errors.As(err, new(*archive.GapError)) || err != nil && strings.Contains(err.Error(), name)
		if errors.Is(err, errWrongCopy) || !reported && (err != nil || len(last) > 0 && c.number < numberOf(last[len(last)-1])) {
			t.Fatalf("after damage: %v; the file is %s, and the copy at number %d", err, name, c.number)
		}
	}
}
