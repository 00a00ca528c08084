//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func parcelsByDepot(name string) api.Index {
	return api.Index{Name: name, Prefix: "parcels/", Fields: []api.IndexField{{Field: "/depot"}}}
}

// archiveIdleParcels writes some parcels and an index called old. When it returns, the archiver stores no file unless something changes.
func (w *world) archiveIdleParcels() (a *siteArchive, stopArchiver func()) {
	c, txn := w.operator(), client.NewTxn()
	for i := range 30 {
		txn.Put(fmt.Sprintf("parcels/%02d", i), fmt.Appendf(nil, `{"depot":"d%d"}`, i*7%5))
	}
	_, err := c.Transact(w.within(patience), txn)
	w.must(errors.Join(err, c.CreateIndex(w.within(time.Minute), parcelsByDepot("old"))))
	a = w.newArchive()
	a.MaxLag = time.Hour
	stopArchiver = a.start()
	w.pass(3 * a.Interval)
	return a, stopArchiver
}

// hasReadyIndexes returns an error unless the cluster has exactly these indexes, and no node builds one.
func (w *world) hasReadyIndexes(want ...string) error {
	all, err := w.nodes[0].admin.Indexes(w.within(patience))
	var names []string
	for _, x := range all {
		if names = append(names, x.Name); len(x.Building) > 0 {
			return fmt.Errorf("the index %s is being built: %v", x.Name, x.Building)
		}
	}
	if err == nil && !slices.Equal(names, want) {
		return fmt.Errorf("the indexes are %q, want %q", names, want)
	}
	return err
}

// wantParcelsByDepot requires that an index has the listing of the parcels, sorted by their values.
func (w *world) wantParcelsByDepot(index string) {
	c := w.operator()
	var want []client.Item
	for item, err := range c.List(w.within(patience), client.ListOptions{Prefix: "parcels/"}) {
		w.must(err)
		want = append(want, item)
	}
	slices.SortStableFunc(want, func(a, b client.Item) int { return bytes.Compare(a.Value, b.Value) })
	got, _, err := c.QueryPage(w.within(patience), index, client.QueryOptions{})
	if err != nil || len(want) != 30 || !slices.EqualFunc(got, want, func(a, b client.Item) bool { return a.Key == b.Key }) {
		w.fail("the index %s has %d records, and the listing %d; want 30 in the same order: %v", index, len(got), len(want), err)
	}
}

// No key changes after the create and the drop, so the archive's number stays. The standby builds the index before the source is lost.
func TestPromotionStartsNoBuild(t *testing.T) {
	playSource(t, 1, 2, false, func(w *world) {
		a, stopArchiver := w.archiveIdleParcels()
		defer stopArchiver()
		standby := w.newSite(1, tier.Pick(1, 3), 4)
		defer standby.end()
		c := standby.operator()
		defer standby.follow(a, c)()
		awaitIndexes := func(names ...string) {
			if err := standby.await(func() error { return standby.hasReadyIndexes(names...) }); err != nil {
				w.fail("at the standby: %v", err)
			}
		}
		awaitIndexes("old")
		w.must(w.operator().CreateIndex(w.within(time.Minute), parcelsByDepot("new")))
		awaitIndexes("new", "old")
		w.must(w.operator().DropIndex(w.within(patience), "old"))
		awaitIndexes("new")
		for _, err := range []error{c.CreateIndex(w.within(patience), parcelsByDepot("own")), c.DropIndex(w.within(patience), "new")} {
			if !errors.Is(err, api.ErrRestoring) || !strings.Contains(err.Error(), "standby") {
				w.fail("a create or a drop at the standby: %v", err)
			}
		}
		w.loseSite()
		stopArchiver()

		standby.promote(a, archive.PromoteOptions{})
		if err := standby.hasReadyIndexes("new"); err != nil { // the client would wait for a build
			w.fail("right after the promotion: %v", err)
		}
		standby.wantParcelsByDepot("new")
	})
}

func TestEachRestorePointHasItsIndexes(t *testing.T) {
	playSource(t, 1, 2, false, func(w *world) {
		a, stopArchiver := w.archiveIdleParcels()
		defer stopArchiver()
		before, err := a.latest()
		w.must(err)
		w.must(w.operator().CreateIndex(w.within(time.Minute), parcelsByDepot("new")))
		w.pass(2 * a.Interval)
		after, err := a.latest()
		w.must(err)
		extract := func(m *archive.Moment, prefix string) *bytes.Buffer {
			var file bytes.Buffer
			_, err := m.Write(w.t.Context(), &file, prefix, nil)
			w.must(err)
			return &file
		}
		if h, _, err := backupfile.Verify(extract(after, "parcels/"), func(*backupfile.Header, int) {}); err != nil || h.Indexes != nil {
			w.fail("the keys of a prefix come with the indexes %q: %v", h.Indexes, err)
		}
		for i, want := range [][]string{{"old"}, {"new", "old"}} {
			site := w.newSite(1+i, 1, 4)
			done, err := site.operator().Restore(w.within(time.Minute), extract([]*archive.Moment{before, after}[i], ""))
			w.must(err)
			if err := site.await(func() error { return site.hasReadyIndexes(want...) }); err != nil || done.Indexes != len(want) {
				w.fail("restore point %d has brought %d indexes: %v", i, done.Indexes, err)
			}
			site.wantParcelsByDepot(want[0])
			site.end()
		}
	})
}
