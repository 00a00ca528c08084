package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	copyPrefix = "copy/"
	// copyRound is the least time between two bursts of writes. Each copy reconnects during each burst, so that its listing meets changes.
	copyRound = 3 * time.Second
)

// copies checks watches that begin with the state: of a prefix, of a tag and of a single key. Every put is conditional, and its value
// names the version that it replaces. So each event shows whether the copy was right before it.
type copies struct {
	*run
	stopWrites       context.CancelFunc
	writers, readers sync.WaitGroup

	lock  sync.Mutex // guards what follows, and the states of the copies
	all   []*keyCopy
	acked []ackedPut
}

type ackedPut struct {
	key        string
	version    api.Version
	began, end time.Duration
}

// keyCopy is a client's copy of the keys with a prefix, or of one key.
type keyCopy struct {
	name   string
	exact  bool
	states []*copyState
}

// copyState is what has come since one reset.
type copyState struct {
	asked, ready time.Duration // not after its request; when it was complete, 0 until then
	keys         map[string]api.Version
	atReady      map[string]api.Version
	changes      map[string][]api.Version // after ready
}

func (k *keyCopy) has(key string) bool {
	return key == k.name || !k.exact && strings.HasPrefix(key, k.name)
}

func startCopies(ctx context.Context, s *run, c *worker) *copies {
	p := &copies{run: s, all: []*keyCopy{{name: copyPrefix}, {name: copyPrefix + "{t}/"}, {name: copyPrefix + "0", exact: true}}}
	writing, stopWrites := context.WithCancel(ctx)
	p.stopWrites = stopWrites
	for _, keys := range [][]string{{copyPrefix + "0", copyPrefix + "{t}/0"}, {copyPrefix + "00", copyPrefix + "{t}/1"}} {
		writer := c.fork()
		p.writers.Go(func() {
			for sleep(writing, p.untilRound()) {
				p.burst(ctx, writer, keys)
			}
		})
	}
	for _, k := range p.all {
		reader := c.fork()
		p.readers.Go(func() { p.follow(ctx, writing, reader, k) })
	}
	return p
}

func (p *copies) untilRound() time.Duration {
	round := max(copyRound, p.Pause)
	return round - p.Now()%round
}

// burst changes two keys a few times in a row: by puts, some with a TTL, by deletes, and by transactions.
func (p *copies) burst(ctx context.Context, c *worker, keys []string) {
	ctx, cancel := context.WithTimeout(ctx, p.limit(copyRound))
	defer cancel()
	asked := p.Now()
	seen, err := getAll(ctx, c, keys)
	p.request(c, "read copied keys", asked, err, "%v", keys)
	for n := 0; n < 4 && err == nil; n++ {
		began, one := p.Now(), c.rng.IntN(len(seen))
		written, txn := seen[one:one+1], client.NewTxn()
		if c.rng.IntN(3) == 0 {
			written = seen
		}
		deletes := c.rng.IntN(6) == 0
		for _, old := range written {
			if old.Version == 0 {
				txn.IfAbsent(old.Key)
			} else {
				txn.IfVersion(old.Key, old.Version)
			}
			value := valueOf(uint64(old.Version), pick(c.rng, 8, 8, 8, 8, 8, 8, 8, min(p.LargestValue, 128<<10)))
			switch {
			case deletes:
				txn.Delete(old.Key)
			case c.rng.IntN(5) == 0:
				txn.Put(old.Key, value, client.TTL(between(c.rng, time.Millisecond, 2*copyRound)))
			default:
				txn.Put(old.Key, value)
			}
		}
		var result *client.TxnResult
		result, err = c.Transact(ctx, txn)
		p.request(c, "change copied keys", began, err, "%s and %d more", written[0].Key, len(written)-1)
		if err != nil || result.Lost {
			return
		}
		p.lock.Lock()
		for i := range written {
			if written[i].Version = 0; !deletes {
				written[i].Version = result.Results[i].Version
				p.acked = append(p.acked, ackedPut{written[i].Key, written[i].Version, began, p.Now()})
			}
		}
		p.lock.Unlock()
	}
}

// follow keeps a copy until ctx ends. Each round has a new watch, at the next node. Until writing ends, half of them ask for the state.
func (p *copies) follow(ctx, writing context.Context, c *worker, k *keyCopy) {
	for cursor := ""; ctx.Err() == nil; {
		time.Sleep(between(c.rng, time.Microsecond, 16*p.Latency+4*p.Fsync))
		if writing.Err() == nil && c.rng.IntN(2) == 0 {
			cursor = ""
		}
		opts := []client.WatchOption{client.WatchInitial(), client.WatchFrom(cursor)}
		if k.exact {
			opts = append(opts, client.WatchKey())
		}
		length := p.untilRound()
		if c.rng.IntN(5) == 0 { // time for the client to reconnect by itself, and for a node to wait for a source that is down
			length += 4 * copyRound
		}
		round, cancel := context.WithTimeout(ctx, length)
		asked := p.Now()
		stream, err := c.Watch(round, k.name, opts...)
		for err == nil {
			var e client.Event
			if e, err = stream.Next(round); err == nil {
				p.saw(k, &e, asked)
			}
		}
		if stream != nil {
			cursor = stream.Cursor()
			stream.Close()
		}
		if errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrCursorTooOld) || errors.Is(err, client.ErrUpgradePending) {
			p.Fail("the watch for the copy of %s ended: %v", k.name, err)
		}
		<-round.Done()
		cancel()
	}
}

func (p *copies) saw(k *keyCopy, e *client.Event, asked time.Duration) {
	p.Line("copy of %s: %s %s version %d", k.name, e.Kind, e.Key, e.Version)
	p.lock.Lock()
	defer p.lock.Unlock()
	if e.Kind == client.EventReset {
		k.states = append(k.states, &copyState{asked: asked, keys: map[string]api.Version{}, changes: map[string][]api.Version{}})
		return
	}
	s := k.states[len(k.states)-1]
	if e.Kind == client.EventReady {
		if s.ready == 0 {
			s.ready, s.atReady = p.Now(), maps.Clone(s.keys)
			p.Add("copies that were filled", 1)
		}
		return
	}
	old, intact := idOf(e.Value)
	switch put := e.Kind == client.EventPut; {
	case !k.has(e.Key) || e.Cursor == "" || (e.Cursor == client.CursorInitial) != (s.ready == 0):
		p.Fail("the copy of %s gets %s with the cursor %q", k.name, e.Key, e.Cursor)
	case put && !intact && (e.Value != nil || s.ready == 0):
		p.Fail("the copy of %s gets version %d of %s with a value that nobody wrote", k.name, e.Version, e.Key)
	case s.ready == 0:
	case e.Version <= s.keys[e.Key] || !put && s.keys[e.Key] == 0:
		p.Fail("a repetition after ready: the copy of %s gets %s of %s version %d, and has version %d", k.name, e.Kind, e.Key, e.Version, s.keys[e.Key])
	case intact && api.Version(old) != s.keys[e.Key]:
		p.Fail("the copy of %s is wrong: it has version %d of %s, but version %d has replaced %d", k.name, s.keys[e.Key], e.Key, e.Version, old)
	default:
		s.changes[e.Key] = append(s.changes[e.Key], e.Version)
		p.Add(countChanges, 1)
	}
	if s.keys[e.Key] = e.Version; e.Kind != client.EventPut {
		delete(s.keys, e.Key)
	}
}

// endWrites waits for the last writes.
func (p *copies) endWrites() {
	p.stopWrites()
	p.writers.Wait()
}

// caughtUp returns an error unless each copy equals a listing.
func (p *copies) caughtUp(ctx context.Context, c *client.Client) error {
	listed := map[string]api.Version{}
	for item, err := range c.List(ctx, client.ListOptions{Prefix: copyPrefix}) {
		if err != nil {
			return err
		}
		listed[item.Key] = item.Version
	}
	p.lock.Lock()
	defer p.lock.Unlock()
	for _, k := range p.all {
		want := maps.Clone(listed)
		maps.DeleteFunc(want, func(key string, _ api.Version) bool { return !k.has(key) })
		if n := len(k.states); n == 0 || k.states[n-1].ready == 0 {
			return fmt.Errorf("the copy of %s is not complete", k.name)
		} else if got := k.states[n-1].keys; !maps.Equal(got, want) {
			return fmt.Errorf("the copy of %s is %v, but the keys are %v", k.name, got, want)
		}
	}
	return nil
}

// check finds what no later put shows: a state that is older than its request, and a missed put whose key was deleted next.
func (p *copies) check() {
	for _, k := range p.all {
		for _, s := range k.states {
			for _, put := range p.acked {
				had, changes := s.atReady[put.key], s.changes[put.key]
				switch {
				case s.ready == 0 || !k.has(put.key):
				case put.end < s.asked && had != 0 && had < put.version:
					p.Fail("the copy of %s at %v has version %d of %s, but %d was acknowledged before", k.name, s.ready, had, put.key, put.version)
				case put.began > s.ready && len(changes) > 0 && put.version < slices.Max(changes) && !slices.Contains(changes, put.version):
					p.Fail("a gap: the copy of %s since %v lacks version %d of %s", k.name, s.ready, put.version, put.key)
				}
			}
		}
	}
}
