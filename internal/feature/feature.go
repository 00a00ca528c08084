// Package feature numbers what builds of ringkv can do. A cluster is at one feature level; whatever an older build would
// not understand is sent or logged only from the level on that introduced it.
package feature

// Level is a feature level. Level 0 is commit 8608a3a, the first release, which names no level.
type Level uint32

// Newest is the highest level that this build understands. A release raises it by at most one.
const Newest Level = 17

// The levels from which on nodes understand a feature. CHANGELOG.md lists the levels for users.
const (
	SmallListings     Level = 1 // listings that leave out large values
	RicherTxns        Level = 2 // touch, stat, media types and TTLs of counters in transactions; conditions on several versions
	IdempotentWrites  Level = 2 // idempotency keys of single keys and client locks
	ReversedListings  Level = 2
	TTLsInWatchEvents Level = 2
	Restores          Level = 3 // backups restored into the cluster
	FollowerReads     Level = 3 // claims of followers that wait to read
	ExactLockExpiry   Level = 3 // client locks expire by the command's clock, not by the partition clock, which may be ahead of it
	LastAgents        Level = 3 // transactions that a contended group decides
	ReplicaChecks     Level = 4 // replicas hash their state at one index, and the leader compares the hashes
	PrivateTxnIDs     Level = 5 // transaction IDs whose checksums have a key that clients do not know
	CompleteUndo      Level = 5 // giving up a restore deletes its idempotency keys too
	WatchPrefixes     Level = 5 // reads of change logs that name the prefix whose long values they need
	FoldedListings    Level = 6 // scans that skip the keys in folders
	LargeTouches      Level = 6 // the value of a touched key counts once for the size of a transaction, not twice
	ReplicaChanges    Level = 6 // the number of replicas changes while the cluster serves
	LeaderBalance     Level = 6 // leaders leave sick and busy nodes
	NarrowWatches     Level = 7 // cursors of one partition for a prefix with a tag
	Batches           Level = 7 // many gets and writes in one call between nodes
	Ranges            Level = 7 // count, list and delete over ranges in transactions
	Snapshots         Level = 7 // listings as of one moment
	WatchStarts       Level = 7 // one request asks a node for the applied indexes of all partitions that it leads
	PartReads         Level = 7 // one request reads the keys of a transaction in all partitions that a node leads
	KeyIndex          Level = 7 // each node indexes its keys; an older build would leave the index stale
	FullDiskWrites    Level = 8 // renewals, and transactions that only delete, say so in the log; nearly full disks take them
	LostKeys          Level = 8 // an operator gives up keys that all replicas have lost
	HaltedLogs        Level = 8 // a halted replica compacts its log as far as its leader has
	ExclusiveRestores Level = 8 // a restore and its undo exclude each other
	RepeatedBlocks    Level = 8 // a backup may ask a node for a block again
	LargeEngines      Level = 9 // an appended manifest with summaries of the tables; compressed tables
	GroupQueries      Level = 9 // one request asks a node for the members of all groups that it leads
	CombinedStarts    Level = 9 // one node writes the incarnations and builds of nodes that start together
	Archives          Level = 9 // backups of changes, reports of archives, and blocks of a backup that span partitions
	WitnessedListings Level = 9 // the nodes that a listing asks confirm each other's leaderships in their answers
	QuietPeers        Level = 9 // a node tells the others when its streams change or a node is sick, so they need not ask every second
	FallingRanks      Level = 9 // in lock queues a transaction may wait for those that started earlier, not later
	ItemReads         Level = 9 // reads of several keys return content types and expiry times
	PortQuestions     Level = 9 // Redis ports ask each other for scripts and cursors

	NarrowLosses Level = 10 // the engine stores the prefixes of a table's keys and the table of each loss; previews count what salvage would save

	WaitingLastAgents Level = 11 // leaders let a last agent wait while its queue moves, so every attempt may have one
	RangeCuts         Level = 11 // a snapshot that keeps meeting writes freezes its range at the leaders
	Reservations      Level = 11 // a leader delays other writers of a key while a Redis port reads and commits it

	SortedSets     Level = 12 // older Redis ports would serve a sorted set as a string
	RedisDatabases Level = 12 // older Redis ports would list and flush the keys of databases 1 to 15 with those of database 0
	PunctualTTLs   Level = 12 // TTLs of the Redis port: a transaction that comes after the deadline lets the key expire

	ArchiveProblems Level = 13 // the report of an archiver says what keeps failing
	ChangedNames    Level = 13 // a node keeps the names of changed keys for archives longer than their values
	BusyClients     Level = 13 // hot spots have the busiest clients and keys
	JobReports      Level = 13 // a node reports background jobs that keep failing, and the throttling of its CPU

	Turns   Level = 14 // contended transactions take turns at one node; the ID of one that has lost in line has a status
	Ledgers Level = 14 // journals; conditions on numbers and on fields of JSON values; patches, and additions to fields

	NumberedSessions Level = 15 // each update for the arbiter has the number of its session
	HangUpReports    Level = 15 // a node reports the Redis clients that have hung up on executed writes
	TokenLimits      Level = 15 // tokens may have a limit of work; nodes report busy clients, and the bytes that a vote has examined
	AddressReports   Level = 15 // a node reports the members whose peer addresses lead to other nodes

	JournalRestores Level = 15 // the import of a backup keeps the rules of journals
	Standbys        Level = 15 // a restore that takes steps until it is promoted
	Suspension      Level = 15 // partitions log that the cluster is suspended, and then refuse clients
	ManyAppends     Level = 15 // appends have a limit of their own; older builds count them among the 16 ranges of a transaction
	AppendTokens    Level = 15 // tokens may have the permission to append; older nodes would refuse their appends

	GroupReports  Level = 16 // consumer groups report their lag for health
	JournalsLast  Level = 16 // the import of a backup writes journals after all other keys
	PacedCopies   Level = 16 // a node reports the progress of a raft snapshot to the leader, which slows writes for it
	SharedFsyncs  Level = 16 // nodes tell each other how long an fsync takes, for the bound of admission
	StandbyClocks Level = 16 // a standby notes how far its restore point lay in the future when it was loaded
	BlockRuns     Level = 16 // a backup may ask a node for several blocks in one request

	FormerPlacements Level = 16 // the cluster state notes the partitions of members that are down or draining
	FullerReports    Level = 16 // a node reports its uptime, the member for which a job fails, and all that its replicas store

	Goodbyes        Level = 17 // a node that stops tells each caller which of its calls it has not handled
	ReportedCopies  Level = 17 // a leader reports the members that receive a raft snapshot
	ShortageReports Level = 17 // a node reports the clients that it has refused connections
	BackupTokens    Level = 17 // tokens may have the permission to back up; older nodes would refuse their backups
	CheckedImports  Level = 17 // an import refuses to repeat the effects of a consumer group; for older nodes the command line does that
	DenialReports   Level = 17 // a node reports how many requests it has refused for their token
	ArchiveTargets  Level = 17 // the report of an archiver says which archive it is about, and archives may share a name
	CatchUpReports  Level = 17 // a node tells its peers if it has not caught up since its start
	PendingZones    Level = 17 // the cluster state notes that the placement ignores zones until every node has one
	FieldIndexes    Level = 17 // the cluster orders records by fields of their values; an older build would leave the entries stale
	Vacuums         Level = 17 // the members erase deleted data on request; an expire entry takes the key out of a standby's threshold

	// A release has at most one new level, which all its format changes share. That level may grow until it is released, and never
	// afterwards. So a new feature gets release.LatestLevel + 1, even if another one already has it.
)
