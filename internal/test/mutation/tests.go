package main

import (
	"regexp"
	"strings"

	"github.com/ringkv/ringkv/internal/test/release"
)

// test is a general test: it draws its cases at random or tries all of them, and was not written for one bug.
type test struct {
	pkg, name string
	seedFlag  string   // a format; "" if the test has one run, which tries all its cases
	flags     []string // make one process run one seed
	verdict   string   // matches the line that names the broken promise; the first group is kept
}

func tests() []test {
	const logged = `^\s+\w+_test\.go:\d+: (.*)`
	once := func(pkg, name string) test { return test{pkg: pkg, name: name, verdict: logged} }
	const failure = `^ *[\d.]+ FAILURE: (.*)`
	// A scripted test of whole nodes is no general one: it was written for a promise of indexes.
	scripted := func(name string) test { return test{pkg: "internal/test/wholetest", name: name, verdict: failure} }
	// rapid derives the seeds of a run's cases by adding small numbers, so those of two runs must be far apart.
	rapid := func(pkg, name string) test {
		flags := []string{"-rapid.checks=20", "-rapid.nofailfile", "-rapid.shrinktime=0s"}
		return test{pkg, name, "-rapid.seed=%d0000", flags, `\[rapid\] (?:failed|panic) after \d+ tests: (.*)`}
	}
	return []test{
		{"internal/test/sim", "TestSim", "-seed=%d", nil, `_test\.go:\d+: seed \d+, at [^ ]+: (.*)`},
		{"internal/test/wholetest", "TestWholeNodes", "-seed=%d", nil, failure},
		{"internal/test/wholetest", "TestGroupsHandleEachEntryOnce", "-seed=%d", []string{"-groups"}, failure},
		{"internal/test/wholetest", "TestPromotionStartsNoBuild", "", nil, failure},
		{"internal/test/wholetest", "TestPausedNodesBeginNoAbandonedWrite", "", nil, failure},
		{"internal/test/wholetest", "TestVacuumErases", "-erasure-seed=%d", []string{"-erasure-runs=1"}, failure},
		{"internal/test/wholetest", "TestVacuumNowErases", "-erasure-seed=%d", []string{"-erasure-runs=1"}, failure},
		{"internal/test/wholetest", "TestVacuumErasesAfterADay", "-erasure-seed=%d", []string{"-erasure-runs=1"}, failure},
		{"internal/test/systemtest", "TestUpgrade", "-seed=%d", []string{"-released=" + release.Latest}, ` FAILURE: (.*)`},
		{"internal/test/systemtest", "TestKill", "-seed=%d", nil, ` FAILURE: (.*)`},
		{"txn", "TestMany", "-seed=%d", nil, `_test\.go:\d+: seed \d+: (.*)`},
		{"cluster", "TestChangesAgainstModel", "-changes-seed=%d", nil, logged},
		{"cluster/backup/backups", "TestStandbyAgainstModel", "-standby-seed=%d", nil, logged},
		rapid("ring", "TestLaws"),
		rapid("storage", "TestTxnModel"),
		rapid("storage", "TestProtectionModel"),
		rapid("storage", "TestLeaseModel"),
		rapid("storage", "TestBatchesDoNotMatter"),
		rapid("storage", "TestIndexFollowsItems"),
		rapid("storage", "TestEntriesFollowItems"),
		rapid("storage", "TestIndexesChangeNoResult"),
		rapid("internal/fieldindex", "TestOrderAgainstReference"),
		rapid("storage/changelog", "TestModel"),
		rapid("storage/raftlog", "TestLogAgainstModel"),
		rapid("cluster/replication/meta", "TestInvariantsOfChanges"),
		rapid("cluster/replication/readindex", "TestReadsAreLinearizable"),
		rapid("cluster/replication/lockqueue", "TestNoDeadlock"),
		rapid("cmd/ringkv/archive", "TestMomentsAgainstModel"),
		once("cluster/backup/backups", "TestRecordOfASuccessorIsFinal"),
		once("cluster/replication/replica", "TestNoStepGivesAZoneHalfOfTheVotes"),
		once("cluster/replication/keyread", "TestEveryHazardAtEveryStep"),
		once("api/redis/keyspace", "TestEveryQueueIsSerial"),
		once("api/server", "TestEveryTokenAgainstEveryIndex"),
		once("api/client", "TestFollowWithEveryPartialPage"),
		once("cluster", "TestChangesHaveTheCausesOfWrites"),
		once("cluster", "TestSuspensionAtEveryStepOfATransaction"),
		once("cluster", "TestListOfGroupsWaitsOnlyForLockedDefinitions"),
		once("storage", "TestEntriesOverflowTheirBatch"),
		once("storage", "TestDefinitionsAreIndexedFromLevel18"),
		once("storage/raftlog", "TestEveryFlippedBitIsNoticed"),
		once("storage/writeback", "TestScansAmongDeletions"),
		once("storage/badgerdb", "TestPowerCutAtEveryCall"),
		once("storage/badgerdb", "TestMergesKeepContents"),
		once("storage/badgerdb", "TestFlipCensus"),
		scripted("TestQueryFollowsEachAcknowledgedCommit"),
		scripted("TestQueryFollowsTheCommitOfARangeDelete"),
		scripted("TestHotKeysStarveNoQuery"),
		scripted("TestFirstBuildMovesNoLeadership"),
		scripted("TestPagesOfOneItemWithLargeValuesThatChange"),
		scripted("TestPagesOfOneItemBesideALaggingFollower"),
		scripted("TestNewReplicaIsIndexedBeforeItLeads"),
		scripted("TestQueriesRecoverFromADamagedEntry"),
		scripted("TestNoIndexStopsTheOnlyPossibleLeader"),
		scripted("TestNameIsCreatedAgainBesideALaggingNode"),
		scripted("TestDropTakesEffectAtALaggingNode"),
		scripted("TestNameIsCreatedAgainWhileANodeIsDown"),
		scripted("TestHealthNamesAnIndexThatRefusesQueries"),
		scripted("TestHealthForetellsWhetherAStopFailsQueries"),
		scripted("TestTotalOutlivesANode"),
		scripted("TestUpdateAllChangesEachRecordOnce"),
		scripted("TestClaimsHaveOneHolderAndLeaveNoJob"),
		scripted("TestUpdateAllPassesAHotRecord"),
	}
}

// findTest finds the test of a bug by a name such as "sim.TestSim". Any test may hold a pair of guards: "DIRECTORY PATTERN" names it.
func (b *bug) findTest() (test, bool) {
	if pkg, pattern, ok := strings.Cut(b.test, " "); ok && b.list == "pairs" {
		return test{pkg: pkg, name: pattern, verdict: `^(?:\s+\w+_test\.go:\d+|panic|\s+[\d.]+ FAILURE): (.*)`}, true
	}
	for _, t := range tests() {
		if t.pkg[strings.LastIndex(t.pkg, "/")+1:]+"."+t.name == b.test {
			return t, true
		}
	}
	return test{}, false
}

// directories matches those of an absolute path, which are temporary ones.
var directories = regexp.MustCompile(` /\S+/`)

// verdictIn returns the first broken promise that the output of a failed run names, cut to fit into a table. It returns "" if the run
// has failed for another reason, such as a bad flag or a panic that the test does not report itself.
func (t test) verdictIn(output string) string {
	const most = 110
	m := regexp.MustCompile("(?m)" + t.verdict).FindStringSubmatch(output)
	if m == nil {
		return ""
	}
	text := directories.ReplaceAllString(strings.TrimSpace(m[1]), " ")
	line := []rune(strings.NewReplacer("|", "/", "`", "'").Replace(text))
	if len(line) > most {
		line = append(line[:most], '…')
	}
	return string(line)
}
