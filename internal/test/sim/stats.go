package sim

import (
	"time"

	"github.com/ringkv/ringkv/txn"
)

// Stats counts what happened in a run. Tests use it to check that all kinds of faults occurred.
type Stats struct {
	Events          int
	Virtual         time.Duration // simulated time
	Acked           int           // requests with a result
	Unknown         int           // writes whose client does not know the outcome
	Failed          int           // requests without effect
	Reads           int           // successful reads
	FollowerReads   int           // successful reads at followers
	Forwarded       int           // reads that a follower sent to the leader after it had asked for a confirmation
	MissingReads    int           // reads that did not find a key which the client had seen: deleted or expired
	Expired         int           // keys
	PowerLosses     int           // crashes that lost unsynced data
	Kills           int           // crashes that lost only memory
	LostBatches     int           // engine batches lost by power losses
	Flushes         int           // memtable flushes started
	LostCommits     int           // commits that were only in memtables when a process ended
	LostFlushes     int           // flushes interrupted by the end of a process
	DiskErrors      int           // workers that stopped because of a failed disk operation
	FullDisks       int           // disks that were nearly or completely full for a while
	Pauses          int           // paused processes
	SlowDisks       int           // times when some disks had slow fsyncs
	NetworkCuts     int
	LeadersCutOff   int // with a minority of their group
	ZonesLost       int // by a cut or a power loss
	Joins           int // admitted nodes
	Drains          int // changes that drain, remove or undrain a node
	NodesLeft       int // removed nodes that have stopped
	LostDisks       int
	LeaderChanges   int
	SnapshotsSent   int // delivered snapshots
	Installs        int // snapshot installations started
	LostInstalls    int // installations interrupted by a crash
	ReplicasRemoved int // replicas removed by garbage collection
	Epoch           int // of the cluster metadata at the end
	Backups         int // complete ones
	BackupsVoid     int // attempts that were given up
	BackupsSettled  int // transactions in doubt that a backup includes
	BackupsLeftOut  int // transactions in doubt that a backup leaves out
	Restores        int
	RestoresGivenUp int

	KeysChecked   int // histories that are linearizable
	KeysUndecided int // histories for which the search was given up

	ReplicaChecks    int // hashes of replicas that were compared with others
	ReplicasAltered  int // see Config.AlterReplicas
	ReplicasReplaced int // because they differed from the others

	TxnStats
	LockStats
	RangeStats
	Journals    JournalStats
	Suspensions SuspensionStats
}

// RangeStats counts what happened with ranges.
type RangeStats struct {
	RangeTxns            int // answered transactions with a range
	RangeTxnsAcross      int // of these, over several groups
	RangeReplays         int // stored answers of such transactions
	RangeKeysListed      int
	RangeKeysDeleted     int
	CountsFailed         int // false conditions on ranges
	RangeSnapshots       int // pages and streams
	RangeSnapshotsFailed int
	RangeCuts            int
	BusyPagesCut         int // of these, for pages whose attempts have ended with rangeread.ErrBusy
	BusyStreamsCut       int // the same for streams
	RangeCutWrites       int // that cuts have taken from transactions in doubt
	IndexScans           int
	DatasetsChecked      int           // histories that are strictly serializable
	DatasetsUndecided    int           // histories for which the search was given up
	LongestCalmTxn       time.Duration // see checkProgress
}

func (s *RangeStats) countRanges(r *txn.Request, o *txn.Outcome) {
	if !r.HasRanges() {
		return
	}
	s.RangeTxns++
	if len(o.Participants) > 1 {
		s.RangeTxnsAcross++
	}
	for i := range o.Results {
		s.RangeKeysListed += len(o.Results[i].Items)
		s.RangeKeysDeleted += int(o.Results[i].Deleted)
	}
	for _, f := range o.Failed {
		if f.Range {
			s.CountsFailed++
		}
	}
}

func (s *RangeStats) add(o *RangeStats) {
	s.RangeTxns += o.RangeTxns
	s.RangeTxnsAcross += o.RangeTxnsAcross
	s.RangeReplays += o.RangeReplays
	s.RangeKeysListed += o.RangeKeysListed
	s.RangeKeysDeleted += o.RangeKeysDeleted
	s.CountsFailed += o.CountsFailed
	s.RangeSnapshots += o.RangeSnapshots
	s.RangeSnapshotsFailed += o.RangeSnapshotsFailed
	s.RangeCuts += o.RangeCuts
	s.BusyPagesCut += o.BusyPagesCut
	s.BusyStreamsCut += o.BusyStreamsCut
	s.RangeCutWrites += o.RangeCutWrites
	s.IndexScans += o.IndexScans
	s.DatasetsChecked += o.DatasetsChecked
	s.DatasetsUndecided += o.DatasetsUndecided
	s.LongestCalmTxn = max(s.LongestCalmTxn, o.LongestCalmTxn)
}

// LockStats counts what happened with locks.
type LockStats struct {
	LocksTaken      int // granted acquires
	QueueOrders     int // pairs of acquires for which the order in the queue was checked
	LocksNotGranted int // acquires that ended while another client held the lock
	LockFailures    int // acquires without an answer
	Disconnects     int // clients that disconnected while waiting
	Cancelled       int // acquires that a leader canceled as abandoned
	Renewals        int
	Released        int
	Abandoned       int // locks left to expire
	LocksLost       int // renewals refused because the lock had expired
	ClientPauses    int // holders that paused for longer than the TTL
	GuardedWrites   int // successful writes under a lock
	GuardedRefused  int // writes refused because the lock was lost
}

func (s *LockStats) add(o *LockStats) {
	s.LocksTaken += o.LocksTaken
	s.QueueOrders += o.QueueOrders
	s.LocksNotGranted += o.LocksNotGranted
	s.LockFailures += o.LockFailures
	s.Disconnects += o.Disconnects
	s.Cancelled += o.Cancelled
	s.Renewals += o.Renewals
	s.Released += o.Released
	s.Abandoned += o.Abandoned
	s.LocksLost += o.LocksLost
	s.ClientPauses += o.ClientPauses
	s.GuardedWrites += o.GuardedWrites
	s.GuardedRefused += o.GuardedRefused
}

// TxnStats counts what happened with transactions.
type TxnStats struct {
	Transactions       int           // started
	TxnCommitted       int           // requests answered "committed"
	TxnElse            int           // of these, by the else branch
	TxnRefused         int           // requests refused by a condition or a bound
	TxnAborted         int           // requests without effect
	TxnUnknown         int           // requests whose client does not know the outcome
	LockFreeReads      int           // read-only transactions over several groups that took no locks
	Conflicts          int           // votes "no" because of a conflict
	LastAgents         int           // commands to last agents
	ArbiterAnswers     int           // to the updates of coordinators
	LostInLine         int           // requests that were refused by a read of their conditions
	MultiAttempts      int           // transactions answered after more than one attempt
	Restarts           int           // requests executed again as a new transaction
	Replays            int           // stored answers returned for an idempotency key
	Recoveries         int           // started
	RecoveriesAvoided  int           // recoveries not started because the coordinator was still running
	Ballots            int           // commands of 3pc recoveries
	Sweeps             int           // completed sweeps of dead incarnations
	StatusQueries      int           // answered
	CoordinatorCrashes int           // crashes of a coordinator's node during its sends
	LateCopies         int           // commands delivered again much later
	LongestInDoubt     time.Duration // longest time that an attempt was in doubt after the faults
}

func (s *TxnStats) add(o *TxnStats) {
	s.Transactions += o.Transactions
	s.TxnCommitted += o.TxnCommitted
	s.TxnElse += o.TxnElse
	s.TxnRefused += o.TxnRefused
	s.TxnAborted += o.TxnAborted
	s.TxnUnknown += o.TxnUnknown
	s.LockFreeReads += o.LockFreeReads
	s.Conflicts += o.Conflicts
	s.LastAgents += o.LastAgents
	s.ArbiterAnswers += o.ArbiterAnswers
	s.LostInLine += o.LostInLine
	s.MultiAttempts += o.MultiAttempts
	s.Restarts += o.Restarts
	s.Replays += o.Replays
	s.Recoveries += o.Recoveries
	s.RecoveriesAvoided += o.RecoveriesAvoided
	s.Ballots += o.Ballots
	s.Sweeps += o.Sweeps
	s.StatusQueries += o.StatusQueries
	s.CoordinatorCrashes += o.CoordinatorCrashes
	s.LateCopies += o.LateCopies
	s.LongestInDoubt = max(s.LongestInDoubt, o.LongestInDoubt)
}

// Add is the sum of two.
func (s Stats) Add(o Stats) Stats {
	s.Events += o.Events
	s.Acked += o.Acked
	s.Unknown += o.Unknown
	s.Failed += o.Failed
	s.Reads += o.Reads
	s.FollowerReads += o.FollowerReads
	s.Forwarded += o.Forwarded
	s.MissingReads += o.MissingReads
	s.Expired += o.Expired
	s.PowerLosses += o.PowerLosses
	s.Kills += o.Kills
	s.LostBatches += o.LostBatches
	s.Flushes += o.Flushes
	s.LostCommits += o.LostCommits
	s.LostFlushes += o.LostFlushes
	s.DiskErrors += o.DiskErrors
	s.FullDisks += o.FullDisks
	s.Pauses += o.Pauses
	s.SlowDisks += o.SlowDisks
	s.NetworkCuts += o.NetworkCuts
	s.LeadersCutOff += o.LeadersCutOff
	s.ZonesLost += o.ZonesLost
	s.Joins += o.Joins
	s.Drains += o.Drains
	s.NodesLeft += o.NodesLeft
	s.LostDisks += o.LostDisks
	s.LeaderChanges += o.LeaderChanges
	s.SnapshotsSent += o.SnapshotsSent
	s.Installs += o.Installs
	s.LostInstalls += o.LostInstalls
	s.ReplicasRemoved += o.ReplicasRemoved
	s.Epoch += o.Epoch
	s.Backups += o.Backups
	s.BackupsVoid += o.BackupsVoid
	s.BackupsSettled += o.BackupsSettled
	s.BackupsLeftOut += o.BackupsLeftOut
	s.Restores += o.Restores
	s.RestoresGivenUp += o.RestoresGivenUp
	s.KeysChecked += o.KeysChecked
	s.KeysUndecided += o.KeysUndecided
	s.ReplicaChecks += o.ReplicaChecks
	s.ReplicasAltered += o.ReplicasAltered
	s.ReplicasReplaced += o.ReplicasReplaced
	s.Virtual += o.Virtual
	s.TxnStats.add(&o.TxnStats)
	s.LockStats.add(&o.LockStats)
	s.RangeStats.add(&o.RangeStats)
	s.Journals.add(&o.Journals)
	s.Suspensions.add(&o.Suspensions)
	return s
}
