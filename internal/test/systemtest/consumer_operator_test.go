package systemtest

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// One worker runs throughout, and takes one journal at a time: a journal that held it would stop all others. Its next scan is ten minutes
// away, so it must learn of each resume by its watch.
func TestOperatorHealsAConsumerGroup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	f.Eventually("journals", func() bool {
		_, err := c.Transact(t.Context(), client.NewTxn().Append("{ready}", nil))
		return err == nil
	})
	s := newStatements(t, f, c)
	const group, poison = " ledger/ --positions at/", 666
	healthy := []string{"{a}", "{g}", "{z}"}
	all := append([]string{"{failing}", "{trimmed}", "{restored}", "{deleted}", "{again}"}, healthy...)
	payAll := func(first, last int) {
		for _, name := range all {
			s.pay("ledger/"+name, first, last)
		}
	}
	handled := func(want string, names ...string) {
		t.Helper()
		for _, name := range names {
			f.Eventually(fmt.Sprintf("the worker has handled %q of %s", want, name), func() bool {
				item, _ := c.Get(t.Context(), "done/"+name)
				return strings.TrimSpace(string(item.Value)) == want
			})
		}
	}
	listed := func(rows ...string) {
		t.Helper()
		pattern := regexp.MustCompile("(?m)" + strings.Join(rows, "(?s:.*)"))
		f.Eventually("journal list has "+pattern.String(), func() bool {
			out, _ := f.Command(t.Context(), f.Nodes, strings.Fields("journal list"+group)...).Output()
			return pattern.Match(out)
		})
	}

	payAll(1, 3)
	s.run("journal trim ledger/{trimmed} --keep 1 --no-consumers", 0, "deleted 2 entries")
	g := client.Group{Journals: "ledger/", Positions: "at/", Concurrency: 1, OnProblem: func(client.JournalProblem) {}}
	defer routine.Start(t.Context(), func(ctx context.Context) {
		err := c.Consume(ctx, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if string(e.Value) == fmt.Sprint(poison) {
				return errors.New("no such account")
			}
			done, err := tx.Get(ctx, "done/"+e.Name)
			tx.Put("done/"+e.Name, fmt.Appendf(nil, "%s %s", done, e.Value))
			return err
		})
		if ctx.Err() == nil {
			t.Errorf("the worker has ended: %v", err)
		}
	})()
	handled("1 2 3", "{failing}", "{restored}", "{deleted}", "{again}")

	// {restored} loses its entries, {deleted} also its counter, and {again} is appended to before the restore.
	s.pay("ledger/{failing}", poison, poison)
	s.run("backup FILE", 0)
	for _, prefix := range []string{"ledger/{restored}/", "ledger/{deleted}", "ledger/{again}"} {
		s.must(c.DeletePrefix(t.Context(), prefix))
	}
	s.pay("ledger/{again}", 100, 100)
	listed(`^\{again\} .* changed: `, `^\{deleted\} .* changed: `)
	s.run("restore FILE --prefix ledger/", 4, "ledger/{again}", "6 entries", "ringkv journal resume")
	payAll(4, 4)
	listed(`^\{again\} .* changed: its counter`, `^\{deleted\} .* changed: `, `^\{failing\} .* failing: entry 4: no such account`,
		`^\{restored\} .* changed: entry 3 has version`, `^\{trimmed\} .* trimmed: .*entry 1 was deleted`, "1 failing, 4 stopped")
	s.run("journal list"+group, 4, "stopped at {again}, {deleted}, {restored}, {trimmed}")

	for _, name := range healthy {
		s.pay("ledger/"+name, 5, 6)
	}
	handled("1 2 3 4 5 6", healthy...)
	s.run("journal trim --prefix ledger/ --keep 1 --positions at/ --dry-run", 4, "skipped 3 journals")
	handled("1 2 3", "{failing}", "{restored}", "{deleted}", "{again}")
	handled("", "{trimmed}")

	s.run("journal resume"+group+" --yes", 4, "skips entries 1 to 2", "accepts the new version of entry 3: 3", "may be new", "--after N",
		"resumed 3 journals")
	handled("3 4", "{trimmed}")
	handled("1 2 3 4", "{restored}", "{deleted}")
	s.run("journal resume"+group+" --name {failing} --skip --yes", 0, "skips entry 4: 666")
	handled("1 2 3 4", "{failing}")
	s.run("journal resume"+group+" --name {again} --after 0 --yes", 0, "continues with entry 1")
	handled("1 2 3 100 4", "{again}")
	s.run("journal list"+group, 0, "8 journals", "backlog 0, 0 failing, 0 stopped")
}
