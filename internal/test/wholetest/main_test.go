//go:build unix

package wholetest

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var (
	seedFlag     = flag.Uint64("seed", 0, "run this seed; with -runs or -for, begin with it")
	runsFlag     = flag.Int("runs", 0, "run so many seeds")
	durationFlag = flag.Duration("for", 0, "run seeds for so long")
	repeatFlag   = flag.Bool("repeat", false, "with -runs or -for, run -seed again and again")
	onlyFlag     = flag.String("only", "", `draw only from these actions, separated by commas; "indexes", "vacuums" and "upgrade" add those`)
	failuresFlag = flag.Int("failures", 10, "stop after so many runs have failed")
	largeFlag    = flag.Bool("large", false, "with -seed, -runs or -for, draw large shapes, and judge their progress too")
	crowdsFlag   = flag.Int("crowds", 4, "one in so many actions meets a crowd on hot keys; 0: none")
	readsFlag    = flag.Bool("reads-only", false, "only reads and the archiver load the cluster, so runs are cheap, and few refused writes warn")
	queriesFlag  = flag.Bool("queries-only", false, "as -reads-only, but each run also has the clients of indexes")
	totalsFlag   = flag.Bool("totals-only", false, "as -queries-only, but each run also has the clients of totals")
	keepFlag     = flag.Bool("keep", false, "keep the trace of a run that passes")
)

// fixedRuns run without flags. Each must show that calls were merged and that its thresholds had an effect.
var fixedRuns = []struct {
	name string
	seed uint64
	only string
}{
	{"crashes and cuts", 12, "kill,power-loss,blackout,split,cut,one-way-cut,loss,reset,slow-disk,disk-error,revoke-token,indexes,vacuums"},
	{"damage", 114, "flip-bits,kill,backup"},
	{"lost sectors", 114, "zero-sectors,kill,backup,indexes,upgrade"},
	{"damage to large engines, four replicas, uneven weights", 35197, "flip-bits,zero-sectors,kill"},
	{"members", 186, "turnover,remove,drain,stop,full-disk"},
	{"missing disks", 316, "start-without-disk,kill,stop,reset,cut"},
	{"full cluster and expiry", 5, "fill-cluster,expire-in-ranges,kill"},
	{"two operators and revocations", 12, "two-commands,restore-and-undo,revoke-during-cut"},
	{"zones", 458, "lose-zone,regroup"},
	{"one fault at a time", 458, "one-fault"},
	{"standby, suspension, limits and live restores", 3, "standby,stall,suspend,limit-token,live-restore"},
}

// regressions are runs that have failed in a search, with the values of -seed and -only that they have printed. They run in the long
// tier. Those with -large belong in largeSeeds.
var regressions = []struct {
	seed uint64
	only string
}{}

// Operations in batches that are not those of GetMany and PutMany are calls that a client has merged. A fixed run must have leastMerged.
const (
	countBatched = "operations that nodes got in batches"
	leastMerged  = 20
)

// countsPrefix begins the line in which a run reports its counts.
const countsPrefix = "counts: "

func TestWholeNodes(t *testing.T) {
	for name := range strings.SplitSeq(*onlyFlag, ",") {
		known := name == "" || name == withIndexes || name == withVacuums || name == withUpgrade
		if !known && !slices.ContainsFunc(actions(), func(a action) bool { return a.name == name }) {
			t.Fatalf("-only: there is no action %q; DESIGN.md lists them", name)
		}
	}
	switch {
	case *groupsFlag:
		t.Skip("the flags ask for runs of groups")
	case *runsFlag > 0 || *durationFlag > 0:
		hunt(t)
	case *seedFlag != 0 && *largeFlag:
		s := drawLargeShape(*seedFlag, *onlyFlag)
		runHere(t, s.shape, s.run)
	case *seedFlag != 0:
		runHere(t, drawShape(*seedFlag, *onlyFlag), (*world).run)
	default:
		runs := fixedRuns
		if tier.IsLong() && !tier.DetectsRaces() {
			runRegressions(t)
		} else {
			runs = runs[:1]
		}
		if seed.Base(t) != 0 {
			runNewSeeds(t, len(runs))
			return
		}
		for _, r := range runs {
			t.Run(r.name, func(t *testing.T) {
				total := counts{}
				passed := runInChild(t, r.seed, r.only, total)
				merged := total[countBatched] - total[workload.CountMany]
				if t.Logf("at least %d calls were merged", merged); passed && merged < leastMerged {
					t.Errorf("at least %d calls were merged, want %d", merged, leastMerged)
				}
				if passed && total[workload.CountRedisWrites] == 0 {
					t.Error("the Redis port has acknowledged no write")
				}
				if passed && (total[workload.CountReplayed] == 0 || total[workload.CountReplayedInBackups] == 0) {
					t.Error("no entry of a journal was replayed, or none of a backup or a restore point")
				}
				if passed && (total[workload.CountTrims] == 0 || total[workload.CountExpiring] == 0) {
					t.Error("no journal was trimmed, or no entry had a TTL")
				}
				if passed && *crowdsFlag > 0 && total[workload.CountOrders] == 0 {
					t.Error("no order of a crowd was acknowledged")
				}
				if passed && strings.Contains(r.only, withIndexes) && min(total[workload.CountRequiredRecords], total[countVerified]) == 0 {
					t.Error("no query had to return a record, or no node's entries were verified")
				}
				if passed && strings.Contains(r.only, vacuumAction) && min(total[countErasedTracers], total[countLiveTracers]) == 0 {
					t.Error("no vacuum has erased a tracer, or the search has found no live one")
				}
				if passed && total[countHandled] == 0 {
					t.Error("the consumer group has handled no entry")
				}
				if passed && strings.Contains(r.only, loseZone) && total[countSurvived] == 0 {
					t.Error("no zone was lost that the others had to survive")
				}
				if passed && strings.Contains(r.only, "standby") && (total[countPromoted] == 0 || total[countHealthy] == 0) {
					t.Error("no standby was promoted, or the oracle has judged no healthy answer")
				}
				if passed && r.only == "one-fault" && total[countNamed+"a node is down"] == 0 {
					t.Error("the oracle has not held health against a node that is down")
				}
				if passed {
					checkTotals(t, drawShape(r.seed, r.only), total)
					checkThresholds(t, drawShape(r.seed, r.only).thresholds, total)
				}
			})
		}
	}
}

// runNewSeeds runs n seeds of TEST_SEED with all actions. Unlike the fixed runs, they need not show any particular effect.
func runNewSeeds(t *testing.T, n int) {
	for s := range seed.Series(t, n) {
		t.Run(fmt.Sprint(s), func(t *testing.T) { runInChild(t, s, "", counts{}) })
	}
}

func runRegressions(t *testing.T) {
	for _, r := range regressions {
		t.Run(fmt.Sprint(r.seed), func(t *testing.T) { runInChild(t, r.seed, r.only, counts{}) })
	}
}

// hunt runs seeds until the flags say to stop, and prints a summary every minute and at the end.
func hunt(t *testing.T) counts {
	next := *seedFlag
	if next == 0 {
		next = seed.NewBase(t) + 1
	}
	total, start, printed := counts{}, time.Now(), time.Now()
	fmt.Println("first seed:", next)
	for total["failed runs"] < *failuresFlag && (*runsFlag == 0 || total["runs"] < *runsFlag) && (*durationFlag == 0 || time.Since(start) < *durationFlag) {
		total["runs"]++
		if !runInChild(t, next, *onlyFlag, total) {
			total["failed runs"]++
		}
		if !*repeatFlag {
			next++
		}
		if time.Since(printed) > time.Minute {
			fmt.Println(total.headline())
			printed = time.Now()
		}
	}
	fmt.Println(total.headline())
	for _, name := range slices.Sorted(maps.Keys(total)) {
		fmt.Printf("%9d  %s\n", total[name], name)
	}
	return total
}

// runInChild runs a seed in a process of its own, so that a panic or a deadlock is a failure of that seed. It adds the run's counts to total.
func runInChild(t *testing.T, seed uint64, only string, total counts) (passed bool) {
	test, flags := "TestWholeNodes", []string{
		"-only=" + only, fmt.Sprint("-large=", *largeFlag), fmt.Sprint("-crowds=", *crowdsFlag),
		fmt.Sprint("-reads-only=", *readsFlag), fmt.Sprint("-queries-only=", *queriesFlag), fmt.Sprint("-totals-only=", *totalsFlag),
	}
	if t.Name() == groupsTest {
		test, flags = groupsTest, []string{"-groups"}
	}
	flags = append(flags, fmt.Sprint("-seed=", seed), fmt.Sprint("-keep=", *keepFlag))
	child := exec.CommandContext(t.Context(), os.Args[0], append([]string{"-test.run=^" + test + "$", "-test.timeout=0"}, flags...)...)
	scratch := scratchDir(t)
	defer os.RemoveAll(scratch)
	child.Env = append(os.Environ(), scratchVariable+"="+scratch)
	out, err := child.CombinedOutput()
	if child.ProcessState != nil {
		total["CPU milliseconds"] += int((child.ProcessState.UserTime() + child.ProcessState.SystemTime()).Milliseconds())
	}
	var report bytes.Buffer
	for line := range bytes.Lines(out) {
		var c counts
		if text, ok := bytes.CutPrefix(line, []byte(countsPrefix)); !ok || json.Unmarshal(text, &c) != nil {
			report.Write(line)
		}
		for name, n := range c {
			total[name] += n
		}
	}
	if err != nil {
		t.Errorf("seed %d failed (%v); to repeat its faults: go test ./internal/test/wholetest -v -run %s %s\n%s",
			seed, err, test, strings.Join(flags, " "), &report)
	}
	return err == nil
}

// scratchVariable names the directory in which a child keeps the disks of its nodes. The parent deletes it, also after a panic.
const scratchVariable = "RINGKV_WHOLETEST_SCRATCH"

// scratchDir creates a directory, in memory if the system has a place for it: a real fsync takes long and proves nothing here.
func scratchDir(t *testing.T) string {
	parents := []string{os.Getenv(scratchVariable), "/dev/shm", os.TempDir()}
	for _, parent := range slices.DeleteFunc(parents, func(p string) bool { return p == "" }) {
		if free, err := freeBytes(parent); err != nil || free < 2<<30 && parent == "/dev/shm" { // containers have 64 MiB there
			continue
		}
		if dir, err := os.MkdirTemp(parent, "ringkv-whole-"); err == nil { //nolint:usetesting // t.TempDir cannot be told where
			return dir
		}
	}
	return t.TempDir()
}

// runHere plays a run in this process.
func runHere(t *testing.T, s shape, play func(*world)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(s.threads))
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	scratch := scratchDir(t)
	defer os.RemoveAll(scratch)
	// Scripts share their seed and their process, so only a random name keeps the next one from replacing the trace of a failure.
	file, err := os.CreateTemp("", fmt.Sprintf("ringkv-whole-%d-*.log", s.seed)) //nolint:usetesting // the trace outlives the test
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	path := file.Name()
	fmt.Printf("seed %d: %+v\ntrace with the history and the logs of the nodes: %s\n", s.seed, s, path)
	tr := newTrace(file)
	defer watchClock(tr, s.nodes)()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, tr, scratch)
		play(w)
		w.end()
		line, _ := json.Marshal(tr.Counts())
		fmt.Printf("%s%s\n", countsPrefix, line)
	})
	if !t.Failed() && !*keepFlag {
		os.Remove(path)
	}
}

// counts says how often something happened.
type counts map[string]int

func (c counts) headline() string {
	faults := 0
	for name, n := range c {
		if strings.HasPrefix(name, "action: ") {
			faults += n
		}
	}
	return fmt.Sprintf("%d runs, %d failed, %v simulated in %v of CPU, %d faults and actions of the operator", c["runs"], c["failed runs"],
		time.Duration(c["simulated seconds"])*time.Second, time.Duration(c["CPU milliseconds"]/1000)*time.Second, faults)
}
