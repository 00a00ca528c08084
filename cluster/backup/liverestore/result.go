package liverestore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// maxNamed limits the journals in a Result, and with them its memory.
	maxNamed = 10_000
	// NamesInError is how many journals, and how many groups, Result.Err names.
	NamesInError = 20
)

// Counts says what was written.
type Counts struct {
	Keys    uint64
	Bytes   uint64 // of keys and values; complete only if Cluster.Write counts them
	Skipped uint64 // keys that existed, and were left as they are
}

// Result says what a restore has done.
type Result struct {
	Counts
	Entries        uint64 // how many of the written keys are entries of journals
	CounterOmitted bool   // a prefix has selected entries without their counter

	// Groups has the number of keys that were left out for each group, by its positions. Keys that equal the cluster's do not count.
	Groups map[string]uint64
	// NotCopied counts the keys of groups that a copy under another prefix lacks. They are not in Groups, because such a copy is complete.
	NotCopied uint64
	// Journals has the first journals that exist and do not continue the source's, in no order. JournalCount counts all.
	Journals     []string
	JournalCount uint64
}

// LeftOut returns the number of all keys that were left out because of groups.
func (r *Result) LeftOut() uint64 {
	keys := r.NotCopied
	for _, n := range r.Groups {
		keys += n
	}
	return keys
}

// Err returns nil if the restore is complete. Otherwise the error says what is missing, and what to do.
func (r *Result) Err() error {
	var lines []string
	groups := slices.Sorted(maps.Keys(r.Groups))
	for _, group := range groups[:min(len(groups), NamesInError)] {
		lines = append(lines, fmt.Sprintf(`left out %d keys of the group %q: to restore it, run "ringkv group rollback"`, r.Groups[group], group))
	}
	if len(groups) > NamesInError {
		lines = append(lines, fmt.Sprintf("left out keys of %d more groups", len(groups)-NamesInError))
	}
	if len(groups) > 0 {
		lines = append(lines, "A rollback restores no journal. To get absent journals or effects, restore them under another prefix "+
			"with --into, or add --ignore-groups: a group then handles such a journal from entry 1")
	}
	if r.JournalCount > 0 {
		names := slices.Sorted(slices.Values(r.Journals))
		lines = append(lines, fmt.Sprintf("left %d journals as they are, because they may have another history than in the source: %q. "+
			"Restore them under another prefix with --into, and decide which entries to append again",
			r.JournalCount, names[:min(len(names), NamesInError)]))
	}
	if lines == nil {
		return nil
	}
	return errors.New(strings.Join(lines, "\n"))
}

func (r *Restore) update(change func(*Result)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.result)
}

func (r *Restore) count(done Counts) {
	r.update(func(res *Result) {
		res.Keys += done.Keys
		res.Bytes += done.Bytes
		res.Skipped += done.Skipped
	})
}

func (r *Restore) nameJournal(key string) {
	r.update(func(res *Result) {
		res.JournalCount++
		if len(res.Journals) < maxNamed {
			res.Journals = append(res.Journals, key)
		}
	})
}

func (r *Restore) leaveOut(group string, keys uint64) {
	r.update(func(res *Result) {
		if r.cfg.Into != r.cfg.Prefix && !r.owners.positions[group] {
			res.NotCopied += keys
		} else {
			res.Groups[group] += keys
		}
	})
}
