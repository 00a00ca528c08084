package archive_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const partitions = 4

// entry is a key or an idempotency key. In a state, ttl is what is left; in the cluster, when it ends.
type entry struct {
	value   string
	version uint64
	ttl     command.Millis
}

// state is what a backup has.
type state struct {
	keys, responses map[string]entry
	tokens          []string
}

// logged is a log entry: it names a key, or an idempotency key.
type logged struct {
	name     string
	response bool
}

// modelCut is a moment that the cluster has sent.
type modelCut struct {
	state
	at     time.Time
	number uint64
}

// cluster is a model of the nodes' side. It writes the real format.
type cluster struct {
	mu      sync.Mutex // guards all
	id      string
	restore uint64
	started time.Time
	ring    *ring.Ring
	zstd    *backupfile.Compressor
	state
	logs       [partitions][]logged
	trimmed    [partitions]int // entries that the change log has lost
	version    uint64
	terms      []term // nil below the level that has timelines
	termsBegun uint32 // also those that were rolled back

	suspension string

	cuts     map[uint64]modelCut // by the id of the file
	reports  []report
	onReport func(report)

	fullRequests int

	tooOld   bool                // a trimmed log gives 410, not a whole partition
	refusal  error               // of every request
	sent     []api.ArchiveReport // all reports
	breaks   map[bool]int        // streams that end early: of full backups, of changes
	fullTime time.Duration       // between the header of a full backup and its end
}

type report struct {
	at          time.Time
	lag, maxLag time.Duration
	problem     string
}

func newCluster(id string) *cluster {
	r, _ := ring.New(partitions)
	c := &cluster{id: id, started: time.Now(), ring: r, cuts: map[uint64]modelCut{}, breaks: map[bool]int{}}
	c.zstd, _ = backupfile.NewCompressor()
	c.keys, c.responses = map[string]entry{}, map[string]entry{}
	c.put("first", "key", 0)
	return c
}

func (c *cluster) change(fn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn()
}

// clock returns a partition's clock. They all differ, as real ones do.
func (c *cluster) clock(p ring.PartitionID) command.Millis {
	return command.Millis(time.Since(c.started).Milliseconds()) + 1000*command.Millis(p+1)
}

func (c *cluster) write(name string, response bool, value string, ttl time.Duration) {
	c.change(func() {
		p := c.ring.Partition([]byte(name))
		c.version++
		e := entry{value: value, version: c.version}
		if ttl > 0 {
			e.ttl = c.clock(p) + command.Millis(ttl.Milliseconds())
		}
		switch c.logs[p] = append(c.logs[p], logged{name, response}); {
		case response:
			c.responses[name] = entry{value: value, ttl: e.ttl}
		case value == "":
			delete(c.keys, name)
		default:
			c.keys[name] = e
		}
	})
}

func (c *cluster) put(key, value string, ttl time.Duration) { c.write(key, false, value, ttl) }
func (c *cluster) delete(key string)                        { c.write(key, false, "", 0) }

func (c *cluster) respond(n int, ttl time.Duration) {
	c.write(fmt.Sprintf("%016d", n), true, "response", ttl)
}

func (c *cluster) trim(parts ...int) {
	c.change(func() {
		for _, p := range parts {
			c.trimmed[p] = len(c.logs[p])
		}
	})
}

// snapshot returns the state. A key whose time is over has 1 ms, and such an idempotency key is gone.
func (c *cluster) snapshot() state {
	s := state{keys: maps.Clone(c.keys), responses: map[string]entry{}, tokens: slices.Clone(c.tokens)}
	for key, e := range s.keys {
		if now := c.clock(c.ring.Partition([]byte(key))); e.ttl > 0 {
			e.ttl = max(e.ttl, now+1) - now
			s.keys[key] = e
		}
	}
	for hash, e := range c.responses {
		if now := c.clock(c.ring.Partition([]byte(hash))); e.ttl > now {
			e.ttl -= now
			s.responses[hash] = e
		}
	}
	return s
}

func (c *cluster) position() *backupfile.Position {
	pos := &backupfile.Position{Cluster: c.id, Restore: c.restore}
	for p := range ring.PartitionID(partitions) {
		pos.Partitions = append(pos.Partitions, backupfile.PartitionPosition{Applied: uint64(len(c.logs[p])), Clock: c.clock(p)})
	}
	return pos
}

func (c *cluster) Backup(ctx context.Context, _ string) (io.ReadCloser, error) {
	c.change(func() { c.fullRequests++ })
	return c.send(ctx, nil)
}

func (c *cluster) Changes(ctx context.Context, since []byte) (io.ReadCloser, error) {
	pos, err := backupfile.ParsePosition(since)
	if err != nil {
		return nil, err
	}
	return c.send(ctx, pos)
}

// send sends the changes since a position, or everything.
func (c *cluster) send(ctx context.Context, since *backupfile.Position) (io.ReadCloser, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal != nil {
		return nil, c.refusal
	}
	now, s := c.position(), c.snapshot()
	h := backupfile.Header{ID: uint64(len(c.cuts) + 1), Cluster: c.id, Suspension: c.suspension}
	var names []logged
	for p := range partitions {
		from := 0
		if since != nil {
			if from = int(since.Partitions[p].Applied); !since.SameHistory(now) || from > len(c.logs[p]) {
				return nil, api.ErrOtherHistory
			}
		}
		if since != nil && from >= c.trimmed[p] {
			names = append(names, c.logs[p][from:]...) // with repetitions
			continue
		} else if since != nil && c.tooOld {
			return nil, api.ErrCursorTooOld
		} else if since != nil {
			h.Whole = append(h.Whole, uint32(p))
		}
		names = append(names, s.names(c.ring, p)...)
	}
	now.Lineages = c.lineages(since)
	h.SetPosition(now)
	c.cuts[h.ID] = modelCut{s, time.Now(), now.Number()}
	file, headerBytes := c.encode(h, since, s, names)
	body := &slowBody{ctx: ctx, header: file[:headerBytes], rest: file[headerBytes:], end: io.EOF}
	if since == nil {
		body.pause = c.fullTime
	}
	if c.breaks[since == nil] > 0 {
		c.breaks[since == nil]--
		body.rest, body.end = body.rest[:len(body.rest)/2], io.ErrUnexpectedEOF
	}
	return body, nil
}

// names returns all that a partition has.
func (s *state) names(r *ring.Ring, p int) (names []logged) {
	for _, key := range slices.Sorted(maps.Keys(s.keys)) {
		names = append(names, logged{key, false})
	}
	for _, hash := range slices.Sorted(maps.Keys(s.responses)) {
		names = append(names, logged{hash, true})
	}
	return slices.DeleteFunc(names, func(l logged) bool { return int(r.Partition([]byte(l.name))) != p })
}

func (c *cluster) encode(h backupfile.Header, since *backupfile.Position, s state, names []logged) (file []byte, headerBytes int) {
	var out bytes.Buffer
	newWriter := backupfile.NewWriter
	if since != nil {
		h.After, newWriter = since.Number(), backupfile.NewChangesWriter
	}
	w, _ := newWriter(&out, h)
	headerBytes = out.Len()
	for names := range slices.Chunk(names, 50) {
		var records []byte
		var block backupfile.Records
		for _, l := range names {
			records = s.appendRecord(records, l, &block)
		}
		block.Compressed = c.zstd.Compress(records)
		w.Write(&block)
	}
	var tokens []backupfile.Token
	for _, hash := range s.tokens {
		tokens = append(tokens, backupfile.Token{Hash: hash, Rights: []byte("{}")})
	}
	if since == nil {
		w.Close(c.version, tokens)
		return out.Bytes(), headerBytes
	}
	var size int
	for key, e := range s.keys {
		size += len(key) + len(e.value)
	}
	w.CloseChanges(c.version, tokens, uint64(len(s.keys)), uint64(size))
	return out.Bytes(), headerBytes
}

func (s *state) appendRecord(dst []byte, l logged, block *backupfile.Records) []byte {
	if e, ok := s.responses[l.name]; ok && l.response {
		r := command.RestoredResponse{TTL: e.ttl, Response: []byte(e.value)}
		copy(r.Hash[:], l.name)
		return command.AppendRestoredResponse(dst, &r)
	} else if l.response {
		return dst
	}
	e, ok := s.keys[l.name]
	if !ok {
		return command.AppendDeletedKey(dst, []byte(l.name))
	}
	block.Keys, block.Bytes = block.Keys+1, block.Bytes+uint64(len(l.name)+len(e.value))
	return command.AppendRestoredItem(dst, &command.RestoredItem{Key: []byte(l.name), Value: []byte(e.value), Version: command.Version(e.version), TTL: e.ttl})
}

// slowBody is an answer that pauses after its header.
type slowBody struct {
	ctx          context.Context
	header, rest []byte
	pause        time.Duration
	end          error
}

func (b *slowBody) Close() error { return nil }

func (b *slowBody) Read(p []byte) (n int, err error) {
	if len(b.header) > 0 {
		n = copy(p, b.header)
		b.header = b.header[n:]
		return n, nil
	}
	if b.pause > 0 {
		select {
		case <-time.After(b.pause):
			b.pause = 0
		case <-b.ctx.Done():
			return 0, context.Cause(b.ctx)
		}
	}
	if n = copy(p, b.rest); len(b.rest) == 0 {
		return 0, b.end
	}
	b.rest = b.rest[n:]
	return n, nil
}

func (c *cluster) SendArchiveReport(_ context.Context, _ string, sent api.ArchiveReport) error {
	lag, maxLag, problem := time.Duration(sent.LagMs)*time.Millisecond, time.Duration(sent.MaxLagMs)*time.Millisecond, sent.Problem
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal != nil {
		return c.refusal
	}
	c.sent = append(c.sent, sent)
	if n := len(c.reports); n > 0 && problem != "" && lag >= maxLag { // as Archives.Report of the nodes
		lag = max(lag, c.reports[n-1].lag+time.Since(c.reports[n-1].at))
	}
	r := report{time.Now(), lag, maxLag, problem}
	c.reports = append(c.reports, r)
	if c.onReport != nil {
		c.onReport(r)
	}
	return nil
}

// lag is what the nodes would export, -1 without a report.
func (c *cluster) lag() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.reports) == 0 {
		return -1
	}
	last := c.reports[len(c.reports)-1]
	return last.lag + time.Since(last.at)
}

// problem is what health would show.
func (c *cluster) problem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.reports) == 0 {
		return ""
	}
	return c.reports[len(c.reports)-1].problem
}

// readBackup reads a backup as a restore does. It refuses a key that comes twice.
func readBackup(file []byte) (state, *backupfile.Reader, error) {
	s := state{keys: map[string]entry{}, responses: map[string]entry{}}
	r, err := backupfile.NewReader(bytes.NewReader(file))
	if err != nil {
		return s, nil, err
	}
	defer r.Close()
	for err == nil {
		var records []byte
		if records, err = r.Next(); err != nil {
			break
		}
		err = command.VisitRestored(records, func(rec *command.RestoredRecord) error {
			before := len(s.keys) + len(s.responses)
			if it := rec.Item; it != nil {
				s.keys[string(it.Key)] = entry{string(it.Value), uint64(it.Version), it.TTL}
			} else {
				s.responses[string(rec.Response.Hash[:])] = entry{value: string(rec.Response.Response), ttl: rec.Response.TTL}
			}
			if len(s.keys)+len(s.responses) == before {
				return errors.New("a record comes twice")
			}
			return nil
		})
	}
	if !errors.Is(err, io.EOF) {
		return s, r, err
	}
	for _, t := range r.Manifest.Tokens {
		s.tokens = append(s.tokens, t.Hash)
	}
	return s, r, nil
}
