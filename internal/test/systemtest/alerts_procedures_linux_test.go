package systemtest

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
)

// interruptRestore restores a backup that was cut off, until the alert fires.
func (w *alertWatch) interruptRestore(c *client.Client) {
	t := w.f.T
	t.Helper()
	backup, err := c.Backup(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(backup)
	if err := errors.Join(err, backup.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Restore(t.Context(), bytes.NewReader(b[:len(b)-10])); !errors.Is(err, client.ErrInvalid) {
		t.Fatalf("a backup that was cut off: %v", err)
	}
	w.wantsSame("RingkvRestoring")
	if err := c.GiveUpRestore(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// neglectStandby makes the cluster a standby with old data and a problem, until the alerts fire.
func (w *alertWatch) neglectStandby(c *client.Client) {
	t := w.f.T
	t.Helper()
	var backup bytes.Buffer
	file, err := backupfile.NewWriter(&backup, backupfile.Header{ID: 1 << 40, Cluster: "source"})
	if err != nil {
		t.Fatal(err)
	}
	err = file.Close(0, nil)
	w.wants("RingkvStandbyMissing")
	_, loadErr := c.LoadStandby(t.Context(), api.StandbyStep{To: api.StandbyPoint{Cursor: "a", Time: time.Now().Add(-time.Hour)}}, &backup)
	if err := errors.Join(err, loadErr, c.ReportStandby(t.Context(), time.Minute, "its counts differ")); err != nil {
		t.Fatal(err)
	}
	w.wants("RingkvStandbyBehind")
	w.wants("RingkvStandbyFailing")
	own, err := c.Cluster(t.Context())
	if err := errors.Join(err, c.GiveUpStandby(t.Context(), own.ClusterID)); err != nil {
		t.Fatal(err)
	}
}

// neglectVacuum completes a vacuum, which is overdue at once by the rules of this test. The next one is refused until the alert fires.
func (w *alertWatch) neglectVacuum(c *client.Client) {
	t := w.f.T
	t.Helper()
	w.f.Ringkv("vacuum")
	w.wants("RingkvVacuumOverdue")
	dir := filepath.Join(datadir.Replaced(w.f.Nodes[0].Dir), "former")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := c.StartVacuum(t.Context(), api.VacuumRequest{}); !errors.Is(err, client.ErrVacuumRefused) {
		t.Fatalf("a vacuum beside a former replica: %v", err)
	}
	w.wants("RingkvVacuumFailed")
	if err := errors.Join(os.Remove(dir), c.CancelVacuums(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// suspend suspends the cluster until the alert fires.
func (w *alertWatch) suspend(c *client.Client) {
	t := w.f.T
	t.Helper()
	if _, err := c.Suspend(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.wantsSame("RingkvSuspended")
	if err := c.EndSuspension(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// starveIndex creates an index while the only node has no space. Once that is built, a query meets a misfit, and the node
// loses its entries and its space.
func (w *alertWatch) starveIndex() {
	f, n1 := w.f, w.f.Nodes[0]
	f.T.Helper()
	const index, record = api.PathIndexes + "/due", api.PathKV + "/orders/1"
	request := func(method, path, body string) {
		r, err := http.NewRequestWithContext(f.T.Context(), method, n1.URL(path), strings.NewReader(body))
		if err != nil {
			f.T.Fatal(err)
		}
		resp, err := n1.HTTPClient(time.Minute).Do(r)
		if err != nil || resp.Body.Close() != nil || resp.StatusCode/100 != 2 {
			f.T.Fatalf("%s %s: %v, %v", method, path, resp, err)
		}
	}
	fillDisk(f, n1, diskReserve-16*mib)
	w.wants("RingkvDiskNearlyFull")
	request(http.MethodPut, index, `{"prefix":"orders/","fields":[{"field":"/due"}]}`)
	w.wants("RingkvIndexStalled")
	fillDisk(f, n1, diskBytes)
	f.Eventually("the end of the first build", func() bool {
		n, _ := w.prometheus.series("ringkv_index_first_build == 0", time.Now())
		return n > 0
	})
	awaitFullness(f, n1, "0")
	request(http.MethodPut, record, `{"due":7}`)
	request(http.MethodPost, index+"/"+api.IndexQueryPath, `{"equal":["today"]}`)
	w.wants("RingkvMisfitsMet")
	request(http.MethodDelete, record, "")
	if err := errors.Join(n1.Stop(), discardEntries(n1.Dir)); err != nil {
		f.T.Fatal(err)
	}
	fillDisk(f, n1, diskReserve-16*mib)
	f.Start(0)
	w.wantsSame("RingkvIndexUnavailable")
	request(http.MethodDelete, index, "")
	fillDisk(f, n1, diskBytes)
	awaitFullness(f, n1, "0")
	f.Ready(0)
}

// discardEntries does to the indexes in the directory of a stopped node what the node does after damage.
func discardEntries(dir string) error {
	e, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(dir)})
	if err != nil {
		return err
	}
	return errors.Join(storage.NewBatch(e).FieldIndexes().Discard(), e.Sync(), e.Close())
}

// delayArchive reports an archive that is behind and keeps failing until the alerts fire, and then one that has caught up.
func (w *alertWatch) delayArchive(c *client.Client) {
	w.f.T.Helper()
	report := func(lag time.Duration, problem string) {
		w.f.Within(fleet.Patience, "the report of an archive", func() bool {
			return c.ReportArchiveProblem(w.f.T.Context(), "default", lag, time.Hour, problem) == nil
		})
	}
	report(2*time.Hour, "full backups fail")
	w.wants("RingkvArchiveBehind")
	w.wants("RingkvArchiveFailing")
	report(0, "")
}

// delayGroup reports a consumer group that is behind and has a stopped journal until the alerts fire, and then one that has caught up.
func (w *alertWatch) delayGroup() {
	t, n1 := w.f.T, w.f.Nodes[0]
	t.Helper()
	w.f.Ringkv("group", "create", "at/", "--journals", "ledger/", "--from", "first", "--yes")
	report := func(body string) {
		w.f.Within(fleet.Patience, "the report of a consumer group", func() bool {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n1.URL("/v1/consumer-groups?positions=at/"), strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := n1.HTTPClient(time.Minute).Do(r)
			if err != nil {
				return false
			}
			_ = resp.Body.Close()
			return resp.StatusCode == http.StatusNoContent
		})
	}
	report(`{"lag_ms":7200000,"max_lag_ms":3600000,"workers":1,"stopped":1}`)
	w.wants("RingkvConsumerGroupBehind")
	w.wants("RingkvConsumerGroupStopped")
	report(`{"max_lag_ms":3600000,"workers":1}`)
}
