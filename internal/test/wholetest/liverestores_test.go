//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// liveRestore is a restore of some keys of a backup beside those that the cluster has.
type liveRestore struct {
	file         []byte
	prefix, into string
	acknowledged bool
}

// restoreLive restores keys of the last backup: those of the consumer group in their place, where that must change nothing, or some under
// a new prefix.
func (w *world) restoreLive() bool {
	return w.withRunning(func(at *node) {
		if len(w.backups) == 0 || w.rng.IntN(2) == 0 {
			w.takeBackupAt(at)
		}
		if len(w.backups) == 0 {
			return
		}
		r := &liveRestore{file: w.backups[len(w.backups)-1].file, prefix: groupPrefix + "journals/"}
		if w.rng.IntN(3) > 0 {
			r.prefix, r.into = pick(w.rng, r.prefix, "old/"), fmt.Sprintf("restored/%d/", len(w.liveRestores))
			w.liveRestores = append(w.liveRestores, r)
		}
		_ = w.sendRestore(at, r) // checkLiveRestores repeats it
	})
}

func (w *world) sendRestore(at *node, r *liveRestore) error {
	done, err := at.admin.ImportBackup(w.within(20*time.Second), bytes.NewReader(r.file), r.prefix, r.into)
	w.event("restore %s into %q at %v: %d keys, %v", r.prefix, r.into, at, done.Keys, err)
	if errors.Is(err, api.ErrInternal) || errors.Is(err, client.ErrInvalid) || done.Journals != nil && len(done.Journals.Restarted) > 0 {
		w.fail("a live restore: %+v, %v", done.Journals, err)
	}
	r.acknowledged = err == nil
	return err
}

// checkLiveRestores repeats the restores that have failed. Each new prefix must then have exactly the keys of its backup.
func (w *world) checkLiveRestores() {
	at := w.any((*node).running)
	for _, r := range w.liveRestores {
		values, err := workload.ValuesOf(r.file)
		w.must(err)
		maps.DeleteFunc(values, func(key string, _ []byte) bool { return !strings.HasPrefix(key, r.prefix) })
		if !r.acknowledged {
			err = w.await(func() error { return w.sendRestore(at, r) })
		}
		if err == nil {
			err = w.await(func() error { return w.compareRestored(at, r, values) })
		}
		if err != nil {
			w.fail("the live restore of %s into %s: %v", r.prefix, r.into, err)
		}
		w.add("live restores that equal their backups", 1)
	}
}

func (w *world) compareRestored(at *node, r *liveRestore, want map[string][]byte) error {
	got := map[string][]byte{}
	for item, err := range at.admin.List(w.within(patience), client.ListOptions{Prefix: r.into}) {
		if err != nil {
			return err
		}
		got[r.prefix+strings.TrimPrefix(item.Key, r.into)] = item.Value
	}
	if !maps.EqualFunc(got, want, bytes.Equal) {
		return fmt.Errorf("its %d keys differ from the %d of the backup", len(got), len(want))
	}
	return nil
}
