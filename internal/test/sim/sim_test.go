package sim_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) {
	flag.Uint64("seed", 0, "run only this seed, and log all events if -v is given")
	flag.Int("replicas", 0, "replicas of each group; 0: from the seed")
	flag.Int("txns", 0, "clients that run transactions; 0: the default, -1: none")
	flag.Int("locks", 6, "clients that take locks; they require -txns")
	flag.Bool("ranges", false, "most clients use ranges, and none takes locks; without it, that holds for every third seed of a series")
	flag.Bool("journals", false, "most clients use journals; without it, every fifth seed of a series gets a second run with them")
	flag.Bool("suspensions", false, "suspend and resume the cluster, as TestSuspensions does")
	flag.Bool("direct", false, "nodes have no memtables, as in the oldest regression seeds")
	flag.Bool("backups", true, "take backups beside the transactions")
	flag.Bool("ttls", true, "let plain clients put keys with a TTL")
	flag.Bool("change-replicas", true, "change the number of replicas in runs with an odd seed")
	flag.Int("seeds", 0, "run only this many new seeds")
	flag.Duration("duration", 0, "run new seeds for this long")
	flag.Parse()
	debug.SetGCPercent(400) // a run allocates much and keeps little; this saves a fifth of the CPU time
	goleak.VerifyTestMain(m)
}

// option returns the value of a flag.
func option[T any](t *testing.T, name string) T {
	t.Helper()
	v, ok := flag.Lookup(name).Value.(flag.Getter).Get().(T)
	if !ok {
		t.Fatalf("flag %s is no %T", name, v)
	}
	return v
}

// configOf returns the configuration that the flags ask for.
func configOf(t *testing.T, seed uint64) sim.Config {
	t.Helper()
	cfg := sim.Config{
		Seed: seed, Replicas: option[int](t, "replicas"), TxnClients: option[int](t, "txns"), LockClients: option[int](t, "locks"),
		NoMemtables: option[bool](t, "direct"), TTLs: option[bool](t, "ttls"), NoBackups: !option[bool](t, "backups"),
		ChangeReplicas: option[bool](t, "change-replicas") && seed%2 == 1, Suspensions: option[bool](t, "suspensions"),
	}
	if option[bool](t, "ranges") {
		return withRanges(cfg)
	}
	if option[bool](t, "journals") {
		return withJournals(cfg)
	}
	return cfg
}

// withJournals replaces most clients by those that use journals.
func withJournals(cfg sim.Config) sim.Config {
	cfg.Journals, cfg.Ranges, cfg.LockClients = true, false, 0
	return cfg
}

// withRanges replaces most clients by those that use ranges, so that a run takes no longer.
func withRanges(cfg sim.Config) sim.Config {
	cfg.Ranges, cfg.LockClients = true, 0
	return cfg
}

// TestSim runs the regression seeds, and in the long tier a series of others, which TEST_SEED replaces. A failure prints the command
// that repeats the run.
func TestSim(t *testing.T) {
	if seed := option[uint64](t, "seed"); seed != 0 {
		cfg := configOf(t, seed)
		if testing.Verbose() {
			cfg.Log = os.Stderr
		}
		rep := sim.Run(cfg)
		t.Logf("%+v", rep)
		if rep.Err != nil {
			t.Fatal(rep.Err)
		}
		return
	}
	var all, journals series
	for _, cfg := range regressions() {
		all.run(t, cfg)
	}
	if !tier.IsLong() && option[int](t, "seeds") == 0 && option[time.Duration](t, "duration") == 0 {
		return
	}
	first, more := firstSeed(t), budget(t)
	t.Logf("seeds from %d on", first)
	if option[bool](t, "journals") {
		for i := 0; more(i); i++ {
			journals.run(t, configOf(t, first+uint64(i)))
		}
		journals.checkJournals(t, first)
		return
	}
	for i := uint64(0); more(int(i)) || i < maxExtraRuns && missingFaults(all.sum) != nil && option[int](t, "seeds") == 0; i++ {
		cfg := configOf(t, first+i)
		if cfg.Seed%3 == 0 {
			all.run(t, withRanges(cfg))
		} else {
			all.run(t, cfg)
		}
		if more(int(i)) && cfg.Seed%journalsEvery == 0 {
			journals.run(t, withJournals(cfg))
		}
	}
	journals.checkJournals(t, first)
	sum := all.sum
	t.Logf("%d runs: %+v", all.runs, sum)
	if sum.KeysUndecided*100 > sum.KeysChecked {
		t.Errorf("the histories of %d keys were too hard to check, those of %d were not", sum.KeysUndecided, sum.KeysChecked)
	}
	if sum.DatasetsUndecided*50 > sum.DatasetsChecked {
		t.Errorf("the histories of %d datasets were too hard to check, those of %d were not", sum.DatasetsUndecided, sum.DatasetsChecked)
	}
	for _, what := range missingFaults(sum) {
		t.Errorf("no run had %s", what)
	}
}

// series adds up runs. Those with journals are a series of their own, so that they must meet the faults themselves.
type series struct {
	sum  sim.Stats
	runs int
}

// journalsEvery is the distance between the seeds that get a second run, with journals.
const journalsEvery = 5

func (s *series) run(t *testing.T, cfg sim.Config) {
	t.Helper()
	rep := sim.Run(cfg)
	s.sum = s.sum.Add(rep.Stats)
	s.runs++
	if rep.Err == nil {
		return
	}
	t.Errorf("run %d; repeat with: go test ./internal/test/sim -run TestSim "+
		"-seed=%d -replicas=%d -txns=%d -locks=%d -direct=%t -ttls=%t -backups=%t -change-replicas=%t -ranges=%t -journals=%t -suspensions=%t\n%v",
		s.runs, cfg.Seed, cfg.Replicas, cfg.TxnClients, cfg.LockClients, cfg.NoMemtables, cfg.TTLs, !cfg.NoBackups, cfg.ChangeReplicas,
		cfg.Ranges, cfg.Journals, cfg.Suspensions, rep.Err)
	if option[bool](t, "test.failfast") {
		t.FailNow()
	}
}

// checkJournals ends a series with journals. It adds runs with distant seeds until everything has occurred.
func (s *series) checkJournals(t *testing.T, first uint64) {
	t.Helper()
	for i := uint64(0); i < maxExtraRuns && missingInJournals(s.sum) != nil; i++ {
		s.run(t, withJournals(configOf(t, first+1_000_000+i)))
	}
	t.Logf("%d runs with journals: %+v", s.runs, s.sum)
	for _, what := range missingInJournals(s.sum) {
		t.Errorf("no run with journals had %s", what)
	}
}

// firstSeed returns the first seed of a series. The flags -seeds and -duration ask for new seeds, even without TEST_SEED.
func firstSeed(t *testing.T) uint64 {
	t.Helper()
	if option[int](t, "seeds") > 0 || option[time.Duration](t, "duration") > 0 {
		return seed.NewBase(t) + 1
	}
	return seed.Base(t) + 1
}

// maxExtraRuns limits the runs that wait for missing kinds of faults after the budget is spent. The rarest, a node that leaves, happens in
// one of about 16 runs.
const maxExtraRuns = 250

// regressions returns runs that have found bugs. After a change of the code a seed gives another run, so it need not reach the same
// state again. Add a run that has failed in a search here, with the flags that it has printed.
func regressions() []sim.Config {
	return []sim.Config{
		{Seed: 1, TxnClients: -1, NoMemtables: true},
		{Seed: 8, TxnClients: -1, NoMemtables: true}, // requests were not answered after a disk failure
		{Seed: 15, TxnClients: -1, NoMemtables: true},
		{Seed: 25, TxnClients: -1, NoMemtables: true}, // a reconfiguration hung because a node had become a target again
		{Seed: 49, TxnClients: -1, NoMemtables: true},
		{Seed: 198710226278456, LockClients: 6, TTLs: true}, // a late reply told a client that it held a lock
		{Seed: 29229829663162, LockClients: 6, TTLs: true},  // a group needed the vote of a removed leader with a longer log
		{Seed: 135994072802502, LockClients: 6, TTLs: true}, // a removal was cancelled after the node had stopped
		{Seed: 55399126154620, LockClients: 6, TTLs: true},  // a lock was granted and expired while its client looked for the new leader
		{Seed: 203699395992419, LockClients: 6, TTLs: true}, // the second round of a backup began again with the view of a later leader

		{Seed: 119318484307013, LockClients: 6, TTLs: true, ChangeReplicas: true}, // a refusal came after the grace period
	}
}

// budget returns a function that reports whether to run another seed after n.
func budget(t *testing.T) func(n int) bool {
	t.Helper()
	if seeds := option[int](t, "seeds"); seeds > 0 {
		return func(n int) bool { return n < seeds }
	}
	length := option[time.Duration](t, "duration")
	if length == 0 {
		return func(n int) bool { return n < 42 } // a time would test less on a busy machine
	}
	end := time.Now().Add(length)
	return func(int) bool { return time.Now().Before(end) }
}

// missing are the kinds of faults that never happened: then the run has shown less than it seems.
func missingFaults(s sim.Stats) []string {
	return zeros([]count{
		{"acknowledged requests", s.Acked}, {"unknown outcomes", s.Unknown}, {"power losses", s.PowerLosses}, {"kills", s.Kills},
		{"lost engine batches", s.LostBatches}, {"memtable flushes", s.Flushes},
		{"commits lost in memtables", s.LostCommits}, {"interrupted flushes", s.LostFlushes},
		{"expired keys", s.Expired}, {"reads of missing keys", s.MissingReads},
		{"reads at followers", s.FollowerReads}, {"reads that a follower forwarded", s.Forwarded},
		{"disk failures", s.DiskErrors}, {"full disks", s.FullDisks}, {"pauses", s.Pauses}, {"network cuts", s.NetworkCuts},
		{"slow disks", s.SlowDisks}, {"leaders cut off", s.LeadersCutOff}, {"lost zones", s.ZonesLost},
		{"joins", s.Joins}, {"drains", s.Drains}, {"nodes that left", s.NodesLeft},
		{"changes of leader", s.LeaderChanges}, {"snapshots", s.SnapshotsSent}, {"installs", s.Installs},
		{"removed replicas", s.ReplicasRemoved},
		{"committed transactions", s.TxnCommitted}, {"else branches", s.TxnElse}, {"refused transactions", s.TxnRefused},
		{"transactions of unknown outcome", s.TxnUnknown}, {"read-only transactions without locks", s.LockFreeReads},
		{"conflicts", s.Conflicts}, {"last agents", s.LastAgents}, {"answers of arbiters", s.ArbiterAnswers},
		{"requests that lost in line", s.LostInLine},
		{"transactions with several attempts", s.MultiAttempts}, {"restarted transactions", s.Restarts}, {"replayed answers", s.Replays},
		{"recoveries", s.Recoveries}, {"avoided recoveries", s.RecoveriesAvoided}, {"ballots", s.Ballots},
		{"sweeps", s.Sweeps}, {"status queries", s.StatusQueries}, {"coordinator crashes during sends", s.CoordinatorCrashes},
		{"late copies of commands", s.LateCopies}, {"locks taken", s.LocksTaken}, {"checked orders of waiters", s.QueueOrders},
		{"locks not granted", s.LocksNotGranted}, {"waiters that disconnected", s.Disconnects}, {"renewals", s.Renewals},
		{"releases", s.Released},
		{"backups", s.Backups}, {"void backups", s.BackupsVoid}, {"transactions in doubt in a backup", s.BackupsSettled},
		{"transactions left out of a backup", s.BackupsLeftOut},
		{"abandoned locks", s.Abandoned}, {"paused lock holders", s.ClientPauses}, {"guarded writes", s.GuardedWrites},
		{"stale tokens refused", s.LocksLost + s.GuardedRefused}, {"compared replicas", s.ReplicaChecks},
		{"transactions with ranges over several groups", s.RangeTxnsAcross}, {"replayed answers with ranges", s.RangeReplays},
		{"listed keys", s.RangeKeysListed}, {"deleted ranges", s.RangeKeysDeleted}, {"false counts", s.CountsFailed},
		{"cuts of ranges", s.RangeCuts}, {"writes that cuts have settled", s.RangeCutWrites},
		{"snapshots of ranges", s.RangeSnapshots}, {"scans of the index", s.IndexScans},
		{"cuts for pages of busy ranges", s.BusyPagesCut}, {"cuts for streams of busy ranges", s.BusyStreamsCut},
	})
}

// missingInJournals is missingFaults for the runs with journals. Only their transfers have both a range and an idempotency key.
func missingInJournals(s sim.Stats) []string {
	return zeros([]count{
		{"kills", s.Kills}, {"power losses", s.PowerLosses}, {"network cuts", s.NetworkCuts}, {"changes of leader", s.LeaderChanges},
		{"installs", s.Installs}, {"removed replicas", s.ReplicasRemoved}, {"compared replicas", s.ReplicaChecks},
		{"transfers in one partition", s.Journals.SingleTransfers}, {"transfers in auto", s.Journals.AutoTransfers},
		{"transfers in 2pc", s.Journals.TwoPhaseTransfers}, {"transfers in 3pc", s.Journals.ThreePhaseTransfers},
		{"transfers with a last agent", s.Journals.LastAgentTransfers}, {"recovered transfers", s.Journals.RecoveredTransfers},
		{"replayed transfers", s.RangeReplays}, {"appends whose entry exists", s.Journals.AppendsRefused}, {"changes of rates", s.Journals.RateRaises},
		{"lists of entries", s.Journals.JournalLists}, {"snapshots of books", s.Journals.BookSnapshots}, {"snapshots of entries", s.Journals.EntrySnapshots},
		{"writes that cuts have settled", s.RangeCutWrites}, {"books in backups", s.Journals.BookBackups},
		{"transactions in doubt in a backup", s.BackupsSettled}, {"books at the end", s.Journals.BooksChecked},
		{"carts with 60 sellers", s.Journals.Carts},
	})
}

// count says how often something has happened.
type count struct {
	what string
	n    int
}

func zeros(counts []count) (kinds []string) {
	for _, c := range counts {
		if c.n == 0 {
			kinds = append(kinds, c.what)
		}
	}
	return kinds
}

// TestSuspensions suspends and resumes clusters under faults. It adds runs until everything has occurred during a suspension.
func TestSuspensions(t *testing.T) {
	tier.Long(t)
	var s series
	first, runs := firstSeed(t), cmp.Or(option[int](t, "seeds"), 6)
	for s.runs < runs || s.runs < maxExtraRuns && missingInSuspensions(s.sum.Suspensions) != nil && !t.Failed() {
		cfg := configOf(t, first+uint64(s.runs))
		cfg.Suspensions = true
		s.run(t, cfg)
	}
	t.Logf("%d runs from seed %d on: %+v", s.runs, first, s.sum.Suspensions)
	for _, what := range missingInSuspensions(s.sum.Suspensions) {
		t.Errorf("no suspension had %s", what)
	}
}

func missingInSuspensions(s sim.SuspensionStats) []string {
	return zeros([]count{
		{"an end", s.Resumed}, {"late copies of epochs", s.LateEpochs}, {"refused requests", s.RefusedRequests},
		{"refused transactions", s.RefusedTxns}, {"backups without the ID", s.EarlyBackups},
		{"transactions in doubt in its restore point", s.SettledPoints}, {"acknowledgements after its restore point", s.LateWrites},
		{"commits in auto", s.AutoCommits}, {"commits in 2pc", s.TwoPhaseCommits}, {"commits in 3pc", s.ThreePhaseCommits},
		{"commits by a last agent", s.LastAgentCommits}, {"expired keys", s.Expired},
		{"installs", s.Installs}, {"removed replicas", s.ReplicasRemoved},
	})
}

// TestRestore restores a backup into a new cluster under faults. -seed repeats one run.
func TestRestore(t *testing.T) { runRestores(t, 20, sim.Config{Restore: true, LockClients: 2}) }

// TestStandby takes a standby through some steps under faults, and promotes it. Its runs are short, since the clients matter little.
func TestStandby(t *testing.T) {
	runRestores(t, 12, sim.Config{Restore: true, Standby: true, Clients: 1, TxnClients: 1, FaultTime: 5 * time.Second, FaultInterval: 100 * time.Millisecond})
}

func runRestores(t *testing.T, runs int, cfg sim.Config) {
	tier.Long(t)
	first := firstSeed(t)
	if seed := option[uint64](t, "seed"); seed != 0 {
		first, runs = seed, 1
	}
	var sum sim.Stats
	for i := range runs {
		cfg.Seed = first + uint64(i)
		rep := sim.Run(cfg)
		if rep.Err != nil {
			t.Errorf("repeat with: go test ./internal/test/sim -run %s -seed=%d\n%v", t.Name(), cfg.Seed, rep.Err)
		}
		sum = sum.Add(rep.Stats)
	}
	if sum.Restores < runs/2 {
		t.Errorf("%d of %d runs restored a backup completely", sum.Restores, runs)
	}
	t.Logf("%d runs: %+v", runs, sum)
}

// TestSameSeedSameRun checks that runs are deterministic.
func TestSameSeedSameRun(t *testing.T) {
	for seed := uint64(1); seed <= tier.Pick[uint64](1, 2); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cfg := sim.Config{Seed: seed, LockClients: 6, Ranges: seed == 1, Journals: seed == 2}
			a, b := sim.Run(cfg), sim.Run(cfg)
			if a.Trace != b.Trace || a.Stats != b.Stats {
				t.Fatalf("two runs of seed %d differ:\n%+v\n%+v", seed, a, b)
			}
		})
	}
}
