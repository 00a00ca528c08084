package systemtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestMistakesWithGroups makes the mistakes of an operator with the real command. Each must leave the right sums, or be refused with its
// remedy. The cases share a node, and each has a folder of its own, for which @ stands.
func TestMistakesWithGroups(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, func(t *testing.T) {
		f, c := fleet.StartCluster(t, 1, "--partitions", "4")
		f.Eventually("the cluster lists its groups", func() bool {
			_, err := c.Groups(t.Context())
			return err == nil
		})
		for name, mistakes := range map[string]func(*operator){
			"effects": deletedEffects, "positions": deletedPositions, "retention": retentionBesideAStoppedGroup, "counter": changedCounters,
			"restarted": journalThatBeginsAgain, "nested": journalBelowAnother, "skips": failingAndMissingEntries,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				mistakes(&operator{T: t, f: &fleet.Fleet{T: t, Nodes: f.Nodes}, c: c, folder: name + "/", dir: t.TempDir()})
			})
		}
	}, fleet.Secured)
}

func deletedEffects(o *operator) {
	o.append("{7}", 10)
	o.work("at/", "sum/")
	o.awaitValue("sum/{7}", 10)
	o.run("backup early.backup --prefix @", 0)
	o.append("{7}", 20)
	o.awaitValue("sum/{7}", 30)
	o.run("delete --prefix @sum/ --yes", 0)
	o.run("restore early.backup --all-keys", 4, "left out", "ringkv group rollback")
	o.run("get @sum/{7}", 3)
	o.run("group rollback @at/ early.backup --yes", 0)
	o.awaitCaughtUp("at/")
	o.awaitValue("sum/{7}", 30)
}

func deletedPositions(o *operator) {
	o.append("{7}", 10)
	stop := o.work("at/", "sum/")
	o.awaitValue("sum/{7}", 10)
	o.run("backup early.backup --prefix @", 0)
	o.append("{7}", 20)
	o.awaitValue("sum/{7}", 30)
	o.refused("delete --prefix @at/ --yes", "ringkv group delete")
	o.refused("delete @at/{7}", "ringkv group")
	stop()
	o.run("restore early.backup --all-keys --overwrite", 4, "ringkv group rollback")
	stop = o.work("at/", "sum/")
	o.append("{7}", 1)
	o.awaitCaughtUp("at/")
	o.awaitValue("sum/{7}", 31)

	stop()
	o.run("group delete @at/ --yes", 0)
	o.run("restore early.backup --all-keys", 4, "ringkv group rollback")
	if err := o.c.Consume(o.Context(), o.group("at/", "sum/"), o.handler("sum/")); !strings.Contains(fmt.Sprint(err), "ringkv group create") {
		o.Errorf("a worker whose group was deleted, but not its effects, ends with %v", err)
	}
	o.awaitValue("sum/{7}", 31)
}

func retentionBesideAStoppedGroup(o *operator) {
	names := []string{"{7}", "{8}", "{9}"}
	o.work("points/at/", "points/sum/")
	stop := o.work("billing/at/", "billing/sum/")
	for _, name := range names {
		o.append(name, 1)
		o.awaitValue("billing/sum/"+name, 1)
	}
	stop()
	for _, name := range names {
		o.append(name, 10, 100)
		o.awaitValue("points/sum/"+name, 111)
	}
	o.run("journal trim @ledger/{7} --keep 1 --positions @points/at/", 0, "billing/at/")
	o.run("journal delete @ledger/{8} --positions @points/at/", 4, "billing/at/")
	o.refused("journal trim @ledger/{9} --keep 1 --no-consumers", "/at/")
	// The groups of the other cases fall silent too. If there are several, one warning stands for all.
	o.awaitOutput("status --json", "No worker of the consumer group @billing/at/|consumer groups are behind")
	o.awaitOutput("status --json", `"positions": ?"@billing/at/"[^}]*"workers": ?0`)
	o.work("billing/at/", "billing/sum/")
	for _, name := range names {
		o.awaitValue("billing/sum/"+name, 111)
	}
}

func changedCounters(o *operator) {
	o.run("put @acct/{7} 500", 0)
	till := tokenFor(o.T, o.c, api.TokenRequest{Name: "till", Append: []string{o.folder + "acct/"}})
	if err := os.WriteFile(filepath.Join(o.dir, "till.token"), []byte(till), 0o600); err != nil {
		o.Fatal(err)
	}
	out := o.refused("txn --append @acct/{7}=paid --token-file till.token --ca "+authorityFile(o.f), "ringkv journal adopt")
	if regexp.MustCompile(`\b50[01]\b`).MatchString(out) {
		o.Errorf("a token that may only append has learned the balance:\n%s", out)
	}
	o.awaitValue("acct/{7}", 500)

	o.append("{1}", 1, 10, 100)
	o.work("at/", "sum/")
	o.awaitValue("sum/{1}", 111)
	o.run("journal trim @ledger/{1} --keep 2 --positions @at/", 0, "deleted 1 entry")
	o.refused("put @ledger/{1} 0", "use append", "ringkv journal delete")
	o.append("{1}", 1000)
	o.refused("group skip @at/ {1} --to 0 --yes", "ringkv group rollback")
	o.awaitCaughtUp("at/")
	o.awaitValue("sum/{1}", 1111)
}

func journalThatBeginsAgain(o *operator) {
	o.append("{7}", 1, 2)
	stop := o.work("at/", "sum/")
	o.awaitValue("sum/{7}", 3)
	stop()
	o.run("backup old.backup --prefix @", 0)
	o.refused("delete --prefix @ledger/{7} --yes", "journal")
	o.run("delete --prefix @ledger/{7} --journals --yes", 0)
	o.append("{7}", 10, 20, 40)
	o.work("at/", "sum/")
	o.awaitValue("sum/{7}", 73)
	o.run("restore old.backup --prefix @ledger/{7} --overwrite", 4, "ledger/{7}")
	o.awaitValue("ledger/{7}/0000000000000000001", 10)
}

func journalBelowAnother(o *operator) {
	o.append("{7}", 1)
	o.work("at/", "sum/")
	o.awaitValue("sum/{7}", 1)
	o.run("txn --append @ledger/{8}=1 --append @ledger/{8}/refunds=5", 0)
	o.awaitValue("sum/{8}", 1)
	o.f.Eventually("the worker reports the journal", func() bool { return strings.Contains(o.problems.String(), "refunds") })
}

// The worker's next scan is ten minutes away, so it must learn of each skip by its watch.
func failingAndMissingEntries(o *operator) {
	o.append("{failing}", 1, poison, 10)
	o.append("{trimmed}", 1, 10, 100)
	o.append("{healthy}", 5)
	o.run("journal trim @ledger/{trimmed} --keep 2 --no-consumers", 0, "deleted 1 entry")
	o.work("at/", "sum/")
	o.awaitValue("sum/{healthy}", 5)
	o.awaitOutput("journal list @ledger/ --positions @at/", `\{failing\} .* failing: entry 2: no such account`, `\{trimmed\} .* trimmed: `)
	o.awaitOutput("status --json", "The consumer group @at/ has stopped at 1 journal")
	o.run("group skip @at/ --yes", 0)
	o.awaitValue("sum/{trimmed}", 110)
	o.awaitValue("sum/{failing}", 1)
	o.run("group skip @at/ {failing} --yes", 0)
	o.awaitValue("sum/{failing}", 11)
	o.awaitCaughtUp("at/")
}

// poison is the amount at which the handler fails.
const poison = 666

// operator has the journals in its folder's "ledger/". Keys and commands are relative to that folder.
type operator struct {
	*testing.T
	f        *fleet.Fleet
	c        *client.Client
	folder   string
	dir      string      // in which commands run
	problems testlog.Log // that its workers have reported
}

func (o *operator) append(name string, amounts ...int) {
	o.Helper()
	for _, amount := range amounts {
		if _, err := o.c.Transact(o.Context(), client.NewTxn().Append(o.folder+"ledger/"+name, fmt.Append(nil, amount))); err != nil {
			o.Fatal(err)
		}
	}
}

func (o *operator) group(positions, effects string) client.Group {
	return client.Group{
		Journals: o.folder + "ledger/", Positions: o.folder + positions, Effects: []string{o.folder + effects},
		Takeover: 5 * time.Second, MaxLag: 5 * time.Second,
		OnProblem: func(p client.JournalProblem) { _, _ = fmt.Fprintln(&o.problems, p.Name, p.Reason) },
	}
}

// handler adds up the amounts of each journal.
func (o *operator) handler(effects string) func(context.Context, *client.Tx, client.GroupEntry) error {
	return func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
		amount, err := strconv.ParseInt(string(e.Value), 10, 64)
		if amount == poison {
			return errors.New("no such account")
		}
		tx.Add(o.folder+effects+e.Name, amount)
		return err
	}
}

// work runs a worker until stop, or the end of the test.
func (o *operator) work(positions, effects string) (stop func()) {
	stop = sync.OnceFunc(routine.Start(o.Context(), func(ctx context.Context) {
		if err := o.c.Consume(ctx, o.group(positions, effects), o.handler(effects)); ctx.Err() == nil {
			o.Errorf("the worker has ended: %v", err)
		}
	}))
	o.Cleanup(stop)
	return stop
}

// awaitValue waits until a number has reached want, and requires that it has not passed it.
func (o *operator) awaitValue(key string, want int) {
	o.Helper()
	var got int
	o.f.Eventually(fmt.Sprintf("%s%s is %d", o.folder, key, want), func() bool {
		item, _ := o.c.Get(o.Context(), o.folder+key)
		got, _ = strconv.Atoi(string(item.Value))
		return got >= want
	})
	if got != want {
		o.Fatalf("%s is %d, want %d", key, got, want)
	}
}

func (o *operator) awaitCaughtUp(positions string) {
	o.Helper()
	o.awaitOutput("journal list @ledger/ --positions @"+positions, "backlog 0, 0 failing, 0 stopped")
}

// awaitOutput repeats a command until its output matches the patterns, in their order.
func (o *operator) awaitOutput(command string, patterns ...string) {
	o.Helper()
	pattern := regexp.MustCompile(strings.ReplaceAll(strings.Join(patterns, "(?s:.*)"), "@", o.folder))
	o.f.Eventually(command+" prints "+pattern.String(), func() bool {
		out, _ := o.execute(command)
		return pattern.MatchString(out)
	})
}

func (o *operator) execute(command string) (output string, exitCode int) {
	cmd := o.f.Command(o.Context(), o.f.Nodes, strings.Fields(strings.ReplaceAll(command, "@", o.folder))...)
	cmd.Dir = o.dir
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// run requires an exit code, and texts in the output.
func (o *operator) run(command string, code int, texts ...string) {
	o.Helper()
	out, got := o.execute(command)
	if got != code {
		o.Fatalf("%s exits with %d, want %d:\n%s", command, got, code, out)
	}
	o.wantTexts(command, out, texts)
}

// refused requires that a command fails, and names its remedy.
func (o *operator) refused(command string, remedy ...string) (output string) {
	o.Helper()
	out, code := o.execute(command)
	if code == 0 {
		o.Fatalf("%s has succeeded:\n%s", command, out)
	}
	o.wantTexts(command, out, remedy)
	return out
}

func (o *operator) wantTexts(command, output string, texts []string) {
	o.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			o.Errorf("%s does not say %q:\n%s", command, text, output)
		}
	}
}
