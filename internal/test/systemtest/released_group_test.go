package systemtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// The folders of the released consumer group, which testdata/groupworker/released.py names too. The value of an entry is its number. A
// worker adds it to the end of the journal's key in shippedFolder, so that key shows an entry that is lost, repeated or out of order.
const (
	ordersFolder    = "orders/"
	positionsFolder = "shipping/at/"
	shippedFolder   = "shipping/done/"
)

func shippingGroup() client.Group {
	return client.Group{Journals: ordersFolder, Positions: positionsFolder, OnProblem: func(client.JournalProblem) {}}
}

// groupJournal is the status of a journal in which a worker of a release has left its group.
type groupJournal struct {
	Last     int64              `json:"last"`
	Position string             `json:"position,omitempty"`
	Backlog  int64              `json:"backlog"`
	Problem  client.ProblemKind `json:"problem,omitempty"`
	Reason   string             `json:"reason,omitempty"`
	Stopped  bool               `json:"stopped,omitempty"`
}

// describeGroup returns the status of each journal, by its name.
func describeGroup(t *testing.T, c *client.Client) map[string]groupJournal {
	t.Helper()
	journals := make(map[string]groupJournal)
	for s, err := range c.Journals(t.Context(), shippingGroup()) {
		if err != nil {
			t.Fatal(err)
		}
		j := groupJournal{Last: s.Last, Backlog: s.Backlog()}
		if s.Position != nil {
			j.Position = s.Position.String()
		}
		if s.Problem != nil {
			j.Problem = s.Problem.Kind
			j.Reason = s.Problem.Reason
			j.Stopped = s.Problem.Stopped()
		}
		journals[s.Name] = j
	}
	return journals
}

// orders writes the journals of the group in one transaction, whose 20 appends need feature level 15.
func (w *writer) orders() {
	w.t.Helper()
	w.appendOrders(1, 4, "{done}", "{backlog}", "{failing}", "{trimmed}", "{changed}")
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: keyPath(client.EntryKey(ordersFolder+"{done}", 4))})
}

// consumerGroup lets a worker of the release store positions in the orders, and a problem of each kind. The name of a journal says how it
// is left.
func (w *writer) consumerGroup() {
	w.t.Helper()
	c := w.f.Client()
	defer c.Close()
	w.do(http.StatusNoContent, exchange{Method: http.MethodDelete, Path: keyPath(client.EntryKey(ordersFolder+"{trimmed}", 1))})
	stop := w.startWorker()
	awaitShipped(w.f, c, map[string]string{"{done}": "1234", "{backlog}": "1234", "{failing}": "1", "{changed}": "1234"})
	w.do(http.StatusOK, exchange{Method: http.MethodPut, Path: keyPath(client.EntryKey(ordersFolder+"{changed}", 4)), Body: "4"})
	w.appendOrders(5, 5, "{changed}")
	w.f.Eventually("the worker has stored its problems", func() bool {
		g := describeGroup(w.t, c)
		return g["{failing}"].Problem == client.ProblemFailing && g["{trimmed}"].Problem == client.ProblemTrimmed &&
			g["{changed}"].Problem == client.ProblemChanged
	})
	stop()
	w.appendOrders(5, 6, "{backlog}")
	w.appendOrders(1, 2, "{new}")
	w.record.Group = describeGroup(w.t, c)
	w.record.GroupFolder = ordersFolder
	checkGroupFolder(w.t, c, w.record.GroupFolder)
}

// groupReport reports the lag of the group, which the metadata group stores. No worker sends it, so its figures are fixed.
func (w *writer) groupReport() {
	w.t.Helper()
	w.record.GroupReport = &api.GroupReport{LagMs: 90_000, MaxLagMs: 60_000, Workers: 3, Failing: 1, Stopped: 2}
	body, err := json.Marshal(w.record.GroupReport)
	if err != nil {
		w.t.Fatal(err)
	}
	path := api.PathGroups + "?" + url.Values{api.QueryPositions: {positionsFolder}}.Encode()
	w.do(http.StatusNoContent, exchange{Method: http.MethodPut, Path: path, Body: string(body)})
}

// appendOrders appends the entries first to last to each journal, in one transaction. It is recorded with its idempotency key.
func (w *writer) appendOrders(first, last int, names ...string) {
	w.t.Helper()
	var ops []string
	for _, name := range names {
		for n := first; n <= last; n++ {
			ops = append(ops, fmt.Sprintf(`{"op":"append","key":%q,"value":"%d"}`, ordersFolder+name, n))
		}
	}
	x := exchange{
		Method: http.MethodPost, Path: "/v1/txn", Header: map[string]string{"Idempotency-Key": fmt.Sprint("orders-", names[0], first)},
		Body: `{"then":[` + strings.Join(ops, ",") + `]}`,
	}
	w.do(http.StatusOK, x)
	w.keep(http.StatusOK, x)
}

// startWorker starts a worker with the Python client of the release. It has left its group when stop returns.
func (w *writer) startWorker() (stop func()) {
	w.t.Helper()
	source, err := exec.Command("git", "show", fleet.ReleasedFlag()+":api/python/ringkv.py").Output()
	if err != nil {
		w.t.Fatalf("read the Python client of the release: %v", err)
	}
	dir := w.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ringkv.py"), source, 0o600); err != nil {
		w.t.Fatal(err)
	}
	var log testlog.Log
	cmd := exec.CommandContext(w.t.Context(), "python3", "-B", "testdata/groupworker/released.py")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir, "RINGKV_NODES="+w.f.Nodes[0].HTTP)
	cmd.Stderr = &log
	input, err := cmd.StdinPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Logf("log of the worker:\n%s", fleet.Tail(log.String(), 30))
		}
	})
	return func() {
		_ = input.Close()
		if err := cmd.Wait(); err != nil {
			w.t.Fatalf("the worker: %v", err)
		}
	}
}

// awaitShipped waits until the workers have handled as many entries of each journal as want has, and then compares them.
func awaitShipped(f *fleet.Fleet, c *client.Client, want map[string]string) {
	t := f.T
	t.Helper()
	got := make(map[string]string)
	f.Within(fleet.Patience, fmt.Sprint("the worker to handle ", want), func() bool {
		for item, err := range c.List(t.Context(), client.ListOptions{Prefix: shippedFolder}) {
			if err != nil {
				t.Fatal(err)
			}
			got[strings.TrimPrefix(item.Key, shippedFolder)] = string(item.Value)
		}
		for name := range want {
			if len(got[name]) < len(want[name]) {
				return false
			}
		}
		return true
	})
	if !maps.Equal(got, want) {
		t.Fatalf("the handled entries are %v, want %v", got, want)
	}
}

// checkGroupReport checks that health has the report that a release has stored.
func checkGroupReport(f *fleet.Fleet, c *client.Client, want *api.GroupReport) {
	t := f.T
	t.Helper()
	if want == nil {
		return
	}
	var health api.Health
	f.Eventually("health has the consumer group", func() bool {
		var err error
		health, err = c.Health(t.Context())
		return err == nil && len(health.ConsumerGroups) == 1
	})
	// The lag has grown by the age of the report, and an old report counts no workers.
	if got := health.ConsumerGroups[0]; got.Positions != positionsFolder || got.LagMs < want.LagMs || got.MaxLagMs != want.MaxLagMs ||
		got.Failing != want.Failing || got.Stopped != want.Stopped {
		t.Errorf("health has the group %+v, want %s with %+v", got, positionsFolder, *want)
	}
	if !hasProblem(health, "group_behind") {
		t.Errorf("health does not warn that the group is behind: %+v", health.Problems)
	}
}

func hasProblem(health api.Health, code string) bool {
	return slices.ContainsFunc(health.Problems, func(p api.HealthProblem) bool { return p.Code == code })
}

// checkGroupFolder checks that a group of the release refuses other journals than those in its stored folder.
func checkGroupFolder(t *testing.T, c *client.Client, folder string) {
	t.Helper()
	if folder == "" {
		return
	}
	other := shippingGroup()
	other.Journals = "returns/"
	_, err := c.JournalStatus(t.Context(), other, "{done}")
	if want := fmt.Sprintf("consumes the journals in %q", folder); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), want) {
		t.Errorf("the status of a journal in another folder: %v, want an error that says: %s", err, want)
	}
}

// checkGroup checks that a group of the release has its positions and problems, and that today's worker handles each remaining entry
// once. Stopped journals must wait for an operator.
func checkGroup(t *testing.T, f *fleet.Fleet, r *record) {
	t.Helper()
	if r.Group == nil {
		return
	}
	c := f.Client()
	defer c.Close()
	if got := describeGroup(t, c); !maps.Equal(got, r.Group) {
		t.Fatalf("the group has\n%+v\nwant\n%+v", got, r.Group)
	}
	list := f.Command(t.Context(), f.Nodes, "journal", "list", ordersFolder, "--positions", positionsFolder)
	if out, _ := list.CombinedOutput(); list.ProcessState.ExitCode() != 4 {
		t.Errorf("journal list exits with %d, want 4 for the stopped journals:\n%s", list.ProcessState.ExitCode(), out)
	}

	raiseLevel(f, c)
	if r.GroupFolder == "" { // 0.7.0 has stored only positions, so the cluster does not know the group
		f.Ringkv("group", "create", positionsFolder, "--journals", ordersFolder, "--from", "first", "--yes")
	}
	defer routine.Start(t.Context(), func(ctx context.Context) {
		if err := c.Consume(ctx, shippingGroup(), shipOrder); ctx.Err() == nil {
			t.Errorf("the worker has ended: %v", err)
		}
	})()
	shipped := map[string]string{"{done}": "1234", "{backlog}": "123456", "{failing}": "1234", "{changed}": "1234", "{new}": "12"}
	awaitShipped(f, c, shipped)
	for name, j := range describeGroup(t, c) {
		if before := r.Group[name]; before.Stopped && (j.Problem != before.Problem || j.Backlog != before.Backlog) {
			t.Errorf("%s is %+v beside a worker, want it to stay %+v", name, j, before)
		}
	}

	f.Ringkv("group", "skip", positionsFolder, "{changed}", "--to", "4", "--yes")
	f.Ringkv("group", "skip", positionsFolder, "--yes")
	shipped["{trimmed}"] = "234"
	shipped["{changed}"] = "12345"
	awaitShipped(f, c, shipped)
	for name, j := range describeGroup(t, c) {
		if j.Backlog != 0 || j.Problem != "" {
			t.Errorf("%s is %+v after all entries were handled", name, j)
		}
	}
}

// shipOrder does the same as the worker of the release, and never fails for an entry.
func shipOrder(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
	done, err := tx.Get(ctx, shippedFolder+e.Name)
	tx.Put(shippedFolder+e.Name, fmt.Appendf(nil, "%s%s", done, e.Value))
	return err
}
