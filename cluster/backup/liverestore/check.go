package liverestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage/command"
)

// maxConsumers limits the consumer groups that Check holds in memory.
const maxConsumers = 10_000

// check is one call of Check.
type check struct {
	*restore
	backup iter.Seq2[Item, error] // under the new names

	// The consumer groups whose journals or positions the prefix may select.
	byJournals  map[string][]*consumer
	byPositions map[string]*consumer

	mu    sync.Mutex // guards worst
	worst repeatError
}

// Check refuses a restore (see IsRefusal) if Run would make a consumer group repeat effects, as far as the backup and the cluster show
// that. It writes nothing. backup has all keys of the backup with their versions and their own names, even those without cfg.Prefix.
// Check reads it up to twice. Other errors: ErrTempFile, and those of backup and the Cluster.
func Check(ctx context.Context, cfg Config, backup iter.Seq2[Item, error]) error {
	if cfg.AllowRepeats {
		return nil
	}
	cfg.Cluster = digestCluster{cfg.Cluster}
	c := &check{restore: &restore{Config: cfg}, byJournals: map[string][]*consumer{}, byPositions: map[string]*consumer{}}
	c.backup = c.renamed(ctx, backup)
	if err := c.findConsumers(ctx); err != nil || len(c.byJournals) == 0 {
		return err
	}
	journals, positions := newSorter(&c.Config), newSorter(&c.Config)
	defer journals.close()
	defer positions.close()
	if err := c.collect(journals, positions); err != nil {
		return err
	}
	if err := c.judgeAll(ctx, journals, positions); err != nil || c.worst.hazard == harmless {
		return err
	}
	return &c.worst
}

// renamed gives the selected keys their new names, and leaves out the other keys at that place. So a key is selected if it begins with Into.
func (c *check) renamed(ctx context.Context, backup iter.Seq2[Item, error]) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		for it, err := range backup {
			if rest, ok := strings.CutPrefix(it.Key, c.Prefix); ok {
				it.Key = c.Into + rest
			} else if err == nil && c.selects(it.Key) {
				continue
			}
			if !yield(it, cmp.Or(err, context.Cause(ctx))) {
				return
			}
		}
	}
}

func (c *check) selects(key string) bool { return strings.HasPrefix(key, c.Into) }

// findConsumers searches the cluster only if the prefix selects a journal.
func (c *check) findConsumers(ctx context.Context) error {
	var someJournal string
	for it, err := range c.backup {
		if err != nil {
			return err
		}
		if journal, number := splitEntry(it.Key); number > 0 && number <= maxAppended && c.selects(journal) {
			someJournal = max(someJournal, journal)
		}
		if g := consumerOf(&it); g != nil && (overlap(g.journals, c.Into) || overlap(g.positions, c.Into)) {
			g.inBackup = true
			c.byPositions[g.positions] = g
			c.byJournals[g.journals] = append(c.byJournals[g.journals], g)
		}
		if len(c.byPositions) > maxConsumers {
			return errTooManyGroups
		}
	}
	if someJournal == "" {
		return nil
	}
	live, err := searchConsumers(ctx, c.Cluster, someJournal)
	for _, g := range live {
		saved := c.byPositions[g.positions]
		if !overlap(g.journals, c.Into) || saved != nil && saved.journals == g.journals {
			continue
		}
		c.byPositions[g.positions] = cmp.Or(saved, g) // a group of 0.7.0 has positions in the backup, but no key group/journals
		c.byJournals[g.journals] = append(c.byJournals[g.journals], g)
	}
	return err
}

// concerns reports whether the restore selects a journal of a consumer group, or the group's position in it. No worker handles a journal
// whose name is too long for a position.
func (c *check) concerns(g *consumer, name string) bool {
	return len(g.positions+name) <= command.MaxKeyBytes && (c.selects(g.positions+name) || c.selects(g.journals+name))
}

// consumersOf returns the consumer groups that the restore concerns in a journal.
func (c *check) consumersOf(journal string) []*consumer {
	folder := folderOf(journal)
	return slices.DeleteFunc(slices.Clone(c.byJournals[folder]), func(g *consumer) bool { return !c.concerns(g, journal[len(folder):]) })
}

// collect sorts the backup's journals and positions. The record of a position has the key of its journal, and its own key as ContentType.
func (c *check) collect(journals, positions *sorter) error {
	for it, err := range c.backup {
		if journal, number := splitEntry(it.Key); err == nil && number > 0 && len(c.consumersOf(journal)) > 0 {
			err = journals.add(record{Item: Item{Key: it.Key, Value: digest(it.Value), TTL: it.TTL}, number: number})
		}
		if _, isNumber := parseNumber(it.Value); err == nil && isNumber && len(c.consumersOf(it.Key)) > 0 {
			err = journals.add(record{Item: it})
		}
		folder := folderOf(it.Key)
		if g, name := c.byPositions[folder], it.Key[len(folder):]; err == nil && g != nil && c.concerns(g, name) {
			err = positions.add(record{Item: Item{Key: g.journals + name, Value: it.Value, ContentType: it.Key}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// digest returns a short value as it is, and the hash of any other. Check needs to know only which entries are equal.
func digest(value []byte) []byte {
	if len(value) < sha256.Size {
		return value
	}
	sum := sha256.Sum256(value)
	return sum[:]
}

// digestCluster lists entries as collect sorts them.
type digestCluster struct{ Cluster }

// List implements Cluster.
func (c digestCluster) List(ctx context.Context, prefix, start, end string) ([]Item, string, error) {
	page, next, err := c.Cluster.List(ctx, prefix, start, end)
	for i := range page {
		page[i].Value = digest(page[i].Value)
	}
	return page, next, err
}

// judgeAll reads both sorts in step, and judges the journals concurrently.
func (c *check) judgeAll(ctx context.Context, journals, positions *sorter) error {
	sorted, err := journals.finish(ctx)
	if err != nil || sorted == nil {
		return err
	}
	defer sorted.close()
	sortedPositions, err := positions.finish(ctx)
	if err != nil {
		return err
	}
	sortedPositions = cmp.Or(sortedPositions, &spill{})
	defer sortedPositions.close()
	saved := savedPositions{in: newRecordReader(sortedPositions.section(0))}
	workers, ctx := errgroup.WithContext(ctx)
	rd := &round{restore: c.restore, workers: workers, room: semaphore.NewWeighted(workBytes)}
	workers.Go(func() error {
		return rd.readSorted(ctx, sorted, math.MaxInt, func(ctx context.Context, g *group) error {
			numbers, err := saved.inJournal(g.key)
			if err != nil {
				return err
			}
			return rd.startWorker(ctx, g.size(), func() error { return c.judge(ctx, &journal{round: rd, group: g}, numbers) })
		})
	})
	return workers.Wait()
}

// savedPositions reads the sorted positions of the backup. It moves only forwards.
type savedPositions struct {
	in   *recordReader
	next record // the first one that it has not returned
}

// inJournal returns the numbers of the positions in a journal, by their keys.
func (s *savedPositions) inJournal(key string) (numbers map[string]int64, err error) {
	numbers = map[string]int64{}
	for err == nil && s.next.Key <= key {
		if s.next.Key == key {
			numbers[s.next.ContentType], _ = parsePosition(s.next.Value)
		}
		if s.in.done() {
			break
		}
		s.next, err = s.in.next()
	}
	return numbers, err
}

// parsePosition returns the number and the version of a position such as "42.311". They are 0 for "start", and for what is no position.
func parsePosition(value []byte) (number int64, version uint64) {
	first, second, _ := strings.Cut(string(value), ".")
	number, _ = parseNumber([]byte(first))
	version, _ = strconv.ParseUint(second, 10, 64)
	return number, version
}

// judge notes the hazards of a journal. saved has the backup's positions in it.
func (c *check) judge(ctx context.Context, j *journal, saved map[string]int64) error {
	for _, g := range c.consumersOf(j.key) {
		found, err := c.hazardOf(ctx, j, g, saved)
		if err != nil {
			return err
		}
		if found != harmless {
			c.note(repeatError{consumer: g, journal: j.key, into: c.Into, hazard: found})
		}
	}
	return nil
}

// note keeps the highest hazard, and among equal ones the first by name, so that the same restore gets the same refusal.
func (c *check) note(found repeatError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found.consumer.repeats++
	if found.hazard > c.worst.hazard || found.hazard == c.worst.hazard && found.journal < c.worst.journal {
		c.worst = found
	}
}

// hazardOf applies the rule: after the restore, the position must not lie before an entry that the consumer group has handled. In the
// usual case it needs one get, which finds a position that is not behind the backup's.
func (c *check) hazardOf(ctx context.Context, j *journal, g *consumer, positions map[string]int64) (hazard, error) {
	key := g.positions + j.key[len(g.journals):]
	saved, isSaved := positions[key]
	restoresPosition := isSaved && c.selects(key)
	live, readErr := c.Cluster.Get(ctx, key)
	number, version := parsePosition(live.Value)
	// The backup has used the position's number, but its entry is newer than the backup. So the journal was deleted, and has started again.
	ofLaterJournal := number < j.last && j.counter != nil && version > j.counter.Version
	switch exists := live.Version != 0; {
	case readErr != nil: // a token may lack the permission, which matters only if the restore changes something
	case exists && c.Overwrite != nil && g.inBackup && c.selects(key): // the caller wants it to go back, and has been warned
		return harmless, nil
	case exists && number >= saved && !ofLaterJournal, !exists && restoresPosition && saved >= j.last:
		return harmless, nil
	}
	sides, err := j.compare(ctx)
	restoresEntries := sides.absent > 0 && c.selects(j.key)
	switch {
	case err != nil || sides.restarted() || !restoresPosition && !restoresEntries: // J8 reports a journal that has started again
		return harmless, err
	case readErr != nil:
		return harmless, fmt.Errorf("read %q, which is the position of a consumer group: %w", key, readErr)
	case ofLaterJournal && restoresEntries && sides.live.Version == 0:
		return handledSince, nil
	case live.Version != 0 && number < saved:
		return positionBehind, nil
	case ofLaterJournal:
		return harmless, nil
	}
	finished, err := c.wasFinished(ctx, g, &sides)
	switch {
	case finished && !g.inBackup && !isSaved:
		return positionsUnknown, err
	case finished && saved < j.last:
		return handledSince, err
	case restoresPosition || saved == 0:
		return harmless, err
	case finished:
		return positionOmitted, err
	}
	return positionDeleted, err
}

// wasFinished reports whether "journal delete" may have removed a journal in which a consumer group has no position. The group has then
// handled all its entries. A delete of all positions would have removed the group's key group/journals too, or have given it another
// version. So does a rollback, which therefore passes, but hides the removed journals from all earlier backups.
func (c *check) wasFinished(ctx context.Context, g *consumer, sides *comparison) (bool, error) {
	if sides.live.Version != 0 {
		return false, nil
	}
	it, err := c.Cluster.Get(ctx, g.positions+keyformat.GroupJournals)
	return it.Version != 0 && it.Version == g.version, err
}
