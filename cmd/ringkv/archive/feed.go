package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

var (
	// ErrBadCursor is returned when a cursor is malformed, or belongs to another cluster or prefix.
	ErrBadCursor = errors.New("the cursor cannot be used")
	// ErrBadRange is returned when a query ends before it starts.
	ErrBadRange = errors.New("--until is before the start")
	// ErrEnded is returned after the last restore point of an ended archive.
	ErrEnded = errors.New("the archive has ended, because its cluster was restored or rolled back")
)

// GapError is returned when the archive lacks the changes between two restore points.
type GapError struct {
	From, To File // only Number and Time; To is zero if the archive has no file
	Reason   string
}

func (e *GapError) Error() string {
	to := "the archive's next restore point"
	if !e.To.Time.IsZero() {
		to = describe(e.To)
	}
	return fmt.Sprintf("gap between %s and %s: %s", describe(e.From), to, e.Reason)
}

func describe(f File) string {
	if f.Time.IsZero() {
		return fmt.Sprint("number ", f.Number)
	}
	return fmt.Sprintf("%s (number %d)", FormatTime(f.Time), f.Number)
}

// Query selects restore points and keys. Its zero value starts and ends at the latest restore point.
type Query struct {
	Prefix  string
	Since   *When  // the output begins after this restore point; nil is the default of Changes or History
	After   string // a cursor, which replaces Since
	Until   When   // the last restore point; ignored with Follow
	Initial bool   // emit the state at the start, unless that is a cursor, and after each gap
	Follow  bool   // wait for new restore points until the context ends

	Progress func(done, total int64) // in stored bytes, until the end or the first wait; may be nil
	Warn     func(error)             // called for problems that do not end the query; may be nil
	Selected func(since, until File) // called with the ends of the range, unless the query follows or has a cursor; may be nil
}

// EventKind names an event, as the commands print it.
type EventKind string

// The kinds of events.
const (
	Reset  EventKind = "reset"  // the consumer empties its copy
	Put    EventKind = "put"    // Item is a key with its value
	Delete EventKind = "delete" // Item has only Key
	Commit EventKind = "commit" // the events since the last commit lead to the restore point At
	Gap    EventKind = "gap"    // only from History: the changes between Gap.From and Gap.To are unknown
)

// Event is one step of a query. It is valid only during the call that receives it.
type Event struct {
	Kind   EventKind
	Item   api.Item
	At     File      // the restore point
	Cursor string    // of a commit: Query.After continues there
	Gap    *GapError // of a gap

	MaybeOlder bool // only from History: the key may have been in this state at an earlier restore point
}

// Changes reads an archive forwards. After each commit, the events since a reset add up to that restore point. By default it starts at
// the latest one. Errors: *GapError, *FileError, ErrBadCursor, ErrBadRange, ErrEnded, ErrNoMoment, those of Open, and those of emit.
func Changes(ctx context.Context, t Target, key *Key, q Query, emit func(*Event) error) error {
	return newFeed(q, emit).run(ctx, t, key)
}

// point is a restore point, with what the header of its file says.
type point struct {
	File
	id         uint64
	position   *backupfile.Position
	level      uint32
	suspension string
	successor  string
	indexes    []fieldindex.Definition
	manifest   *backupfile.Manifest // nil unless the file was read to its end
}

func (r *reader) point() point {
	return point{r.file, r.Header.ID, r.position, r.Header.Level, r.Header.Suspension, r.Header.Successor, r.Header.Indexes, nil}
}

// presence says whether the archive has the file of the feed's restore point. Only the file of a cursor can be absent.
type presence int

const (
	present presence = iota
	awaited          // the archive may be a copy that does not have the file yet
	lost             // the file was pruned, or the archive is a new one and may be of another history
)

// doubt says how sure the feed is of an obstacle. A listing may miss a file that is stored while it runs, so an obstacle counts only if a
// later full listing confirms it.
type doubt int

const (
	unobstructed doubt = iota
	suspected          // an obstacle was found at this restore point
	confirmed          // a full listing has followed, and no poll since
)

// feed is the iterator behind Changes, History and standbys. One goroutine owns it.
type feed struct {
	Query
	emit      func(*Event) error
	isHistory bool // Prefix is one key, and a gap is an event

	archive *Archive // its Catalog is the last full listing, without names; nil after a poll, which outdates it
	ahead   []File   // sorted, without names
	until   uint64   // the highest number to emit
	end     uint64   // the last number of an ended archive; 0 if it has not ended

	at       point            // the last restore point that was emitted, or the start
	presence presence         // of its file
	failed   map[string]error // by name, why files that apply to at cannot be used
	doubt    doubt

	follower
	stepper
	done, total int64 // for Progress
}

func newFeed(q Query, emit func(*Event) error) *feed {
	f := &feed{Query: q, emit: emit, until: math.MaxUint64, failed: map[string]error{}}
	f.maxLag = DefaultSettings().MaxLag
	f.heard = time.Now()
	return f
}

func (f *feed) run(ctx context.Context, t Target, key *Key) error {
	if err := f.start(ctx, t, key); err != nil {
		return err
	}
	for {
		var err error
		if path := f.path(); len(path) > 0 {
			err = f.readFiles(ctx, path)
		} else if obstacle := f.obstacle(); obstacle != nil {
			err = f.overcome(ctx, obstacle)
		} else if f.waits() {
			err = f.wait(ctx, errNoNewFile)
		} else {
			return f.finish()
		}
		if err != nil {
			return withoutFile(ctx, err)
		}
	}
}

// waits reports whether the feed waits for files that it lacks.
func (f *feed) waits() bool { return f.Follow && f.end == 0 }

// limit returns the highest number that the feed may reach.
func (f *feed) limit() uint64 {
	if f.end > 0 {
		return min(f.until, f.end)
	}
	return f.until
}

// later returns the listed files with a higher number than the feed's.
func (f *feed) later() []File {
	return f.ahead[sort.Search(len(f.ahead), func(i int) bool { return f.ahead[i].Number > f.at.Number }):]
}

// appliesTo reports whether a file brings the state with a number forward.
func (f File) appliesTo(number uint64) bool { return !f.Full && f.After <= number && number < f.Number }

// path returns the next files to read. Each is the one with the lowest number that applies to the one before it. If there is none, a
// standby gets the last file with its own number: that has the same keys, but a newer time and possibly other access tokens.
func (f *feed) path() (path []File) {
	const most = 1024 // bounds the memory of the names
	if f.presence != present {
		return nil
	}
	for len(f.ahead) > 0 && compareCuts(f.ahead[0], f.at.File) <= 0 {
		f.ahead = f.ahead[1:]
	}
	number := f.at.Number
	for _, file := range f.ahead {
		if file.Number > f.limit() || len(path) == most {
			break
		}
		if !file.appliesTo(number) {
			continue
		}
		file = file.named()
		if f.failed[file.Name] == nil {
			path = append(path, file)
			number = file.Number
		}
	}
	if len(path) > 0 || f.standby == nil {
		return path
	}
	for _, file := range slices.Backward(f.ahead) { // only a promotion reads a full backup for its tokens, because that takes long
		if file.Number == number && (!file.Full || f.promotes) && f.failed[file.named().Name] == nil {
			return []File{file.named()}
		}
	}
	return nil
}

// obstacle says why path is empty: a *GapError, a *FileError, or nil if the feed has reached the last file of changes or its limit.
func (f *feed) obstacle() error {
	switch {
	case f.isAheadOfArchive():
		return f.gap("the archive ends before the file of the cursor. If it is a copy, complete it. Otherwise give --initial without --after")
	case f.presence != present:
		return f.gap("the archive lacks the file of the cursor: it was pruned, or this is a new archive")
	case f.at.Number >= f.limit():
		return nil
	}
	// A later full backup alone is no gap, since the file that passes it may still come. It is one if the feed's own file was pruned, or
	// if the query names that backup as its end.
	c := f.archive.Catalog
	goesOn := c != nil && len(c.files) > 0 && c.files[0].Number > f.at.Number || f.namesItsEnd()
	beyondLimit := false
	for _, file := range f.later() {
		if file.Full || f.end > 0 && file.Number > f.end {
			continue
		}
		goesOn = true
		if !file.appliesTo(f.at.Number) {
			continue
		}
		if err := f.failed[file.named().Name]; err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		beyondLimit = beyondLimit || file.Number > f.limit()
	}
	if !goesOn || beyondLimit {
		return nil
	}
	return f.gap("no file has the changes between them")
}

// namesItsEnd reports whether the query ends at a restore point of its own choice, which the archive's end does not precede.
func (f *feed) namesItsEnd() bool { return !f.Follow && f.Until != (When{}) && f.until == f.limit() }

// isAheadOfArchive reports whether the archive may be a copy that has not reached the cursor. A reset would go back in time.
func (f *feed) isAheadOfArchive() bool { return f.presence == awaited && len(f.later()) == 0 }

// gap returns a gap from the feed's restore point to the next file. In a new archive that may be one with a lower number.
func (f *feed) gap(reason string) *GapError {
	gap := &GapError{From: f.at.File, Reason: reason}
	if later := f.later(); len(later) > 0 {
		gap.To = later[0].named()
	} else if len(f.ahead) > 0 {
		gap.To = f.ahead[len(f.ahead)-1].named()
	}
	return gap
}

// overcome confirms an obstacle, and then passes it if the query allows that.
func (f *feed) overcome(ctx context.Context, obstacle error) error {
	if f.isAheadOfArchive() && f.waits() || f.awaitsCopy(obstacle) {
		return f.wait(ctx, obstacle)
	}
	if f.doubt == unobstructed {
		f.doubt = suspected
		f.listAt = time.Now().Add(f.maxLag)
	}
	gap, isGap := errors.AsType[*GapError](obstacle)
	if !isGap {
		obstacle = fmt.Errorf("%w\nNo other file has its changes. Without a good copy, move it out of the archive, which leaves a gap", obstacle)
	}
	switch {
	case f.doubt == suspected && isGap && f.waits():
		return f.wait(ctx, gap)
	case f.doubt == suspected:
		return f.relist(ctx)
	case f.standby != nil:
		return f.passGap(ctx, obstacle)
	case isGap && f.isHistory:
		return f.skip(ctx, gap)
	case isGap && f.Initial && !f.isAheadOfArchive():
		return f.resetAfter(ctx, gap)
	}
	return obstacle
}

// finish returns the result of a query that has emitted all its restore points.
func (f *feed) finish() error {
	if f.end == 0 || f.namesItsEnd() {
		return nil
	}
	if f.at.Number > f.end {
		return fmt.Errorf("%w. Restore point %d is after the end in %s, and may be torn: rebuild the copy from the new archive",
			ErrEnded, f.at.Number, endedName)
	}
	return fmt.Errorf("%w, as %s records: later changes are in a new archive", ErrEnded, endedName)
}

// commit emits the end of a restore point, and continues there.
func (f *feed) commit(p point) error {
	for _, err := range f.failed {
		if _, isFile := errors.AsType[*FileError](err); isFile && isDamage(err) {
			f.warn(fmt.Errorf("another file replaces a damaged one: %w", err))
		}
	}
	err := f.emit(&Event{Kind: Commit, At: p.File, Cursor: f.cursorAt(p).String()})
	f.moveTo(p) // after emit, because the time that a slow consumer takes is no silence of the archiver
	return asSinkError(err)
}

func (f *feed) moveTo(p point) {
	f.at, f.presence, f.doubt = p, present, unobstructed
	clear(f.failed)
	f.newest, f.copying = p.Name, partialFile{}
	f.noteLife()
}

func (f *feed) warn(err error) {
	if f.Warn != nil {
		f.Warn(err)
	}
}

// countRead is the Progress of all reads.
func (f *feed) countRead(bytes int) {
	f.done += int64(bytes)
	if f.Progress != nil {
		f.Progress(f.done, f.total)
	}
}
