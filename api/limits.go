package api

import "time"

// MaxClientNameBytes is the size limit for the value of HeaderClient, and for what nodes keep of a name from CLIENT SETNAME.
const MaxClientNameBytes = 64

// Paths of version 1. For a single key, append a slash and the key as AppendKeyPath encodes it to PathKV.
const (
	PathKV         = "/v1/kv"
	PathTxn        = "/v1/txn" // for the status, a slash and the transaction's id follow
	PathBatch      = "/v1/batch"
	PathTxnBatch   = "/v1/batch/txn"
	PathLocks      = "/v1/locks" // a slash and the lock's name follow, encoded like a key
	PathWatch      = "/v1/watch"
	PathCluster    = "/v1/cluster"
	PathMoves      = "/v1/cluster/moves"
	PathProblems   = "/v1/cluster/health"
	PathHot        = "/v1/cluster/hot"
	PathPlan       = "/v1/admin/plan"
	PathReplicas   = "/v1/admin/replicas"
	PathRegroup    = "/v1/admin/regroup"
	PathStats      = "/v1/cluster/stats"
	PathRing       = "/v1/ring"
	PathRingLocate = "/v1/ring/locate"
	PathUpgrade    = "/v1/admin/upgrade" // a slash and UpgradeHold or UpgradeFinish follow
	PathNodes      = "/v1/admin/nodes"   // a node's id or name and an operation follow, as in /v1/admin/nodes/4/drain
	PathBackup     = "/v1/admin/backup"
	PathRestore    = "/v1/admin/restore"
	PathStandby    = "/v1/admin/standby"
	PathPromote    = "/v1/admin/standby/promote"
	PathSuspension = "/v1/admin/suspension"
	PathSwitchover = "/v1/admin/switchover"
	PathChanges    = "/v1/admin/changes"
	PathArchives   = "/v1/admin/archives" // a slash and an archive's name follow
	PathTokens     = "/v1/auth/tokens"    // a slash and a token's id follow
	PathSelf       = "/v1/auth/self"
	PathHealth     = "/healthz"
	PathReady      = "/readyz"
	PathMetrics    = "/metrics"
	PathOpenAPI    = "/openapi.yaml"
	PathUI         = "/ui/" // the dashboard; its files follow
)

// Header names in net/http's canonical form, so that they can index an http.Header.
const (
	HeaderETag            = "Etag"
	HeaderIfMatch         = "If-Match"
	HeaderIfNoneMatch     = "If-None-Match"
	HeaderContentType     = "Content-Type"
	HeaderContentEncoding = "Content-Encoding"
	HeaderAccept          = "Accept"
	HeaderAllow           = "Allow"
	HeaderRetryAfter      = "Retry-After"
	HeaderPartition       = "Ringkv-Partition" // the key's partition, decimal
	HeaderTTLMs           = "Ringkv-Ttl-Ms"    // remaining TTL in milliseconds, decimal; absent if the key does not expire
	HeaderExisted         = "Ringkv-Existed"   // after a DELETE: "true" or "false"

	// HeaderCluster is the cluster's id, in every response of a member. A request with another id gets CodeWrongCluster.
	HeaderCluster = "Ringkv-Cluster"

	// HeaderLevel is the cluster's feature level as far as the node knows it, decimal. Nodes of 0.9.0 do not send it.
	HeaderLevel = "Ringkv-Level"

	// HeaderLongPage, with the value "true", says that the sender of a listing with a cursor wants at least LongPageItems further items. The
	// page may then have so many, whatever its limit. That costs the nodes less for each item. Nodes of 0.9.0 ignore it.
	HeaderLongPage = "Ringkv-Long-Page"

	// HeaderTimeoutMs shortens the timeout of a write, transaction, batch or query: milliseconds, decimal. It is no part of the request
	// that an idempotency key names, so each attempt may have another value.
	// With a GET it shortens only the wait for admission.
	HeaderTimeoutMs = "Ringkv-Timeout-Ms"

	// HeaderUnconfirmed, with the value "true", lets a node answer the gets of a batch without confirming that it still leads their
	// partitions. The values may be out of date.
	HeaderUnconfirmed = "Ringkv-Unconfirmed"

	// HeaderClient is the name that a client gives itself, for operators: up to MaxClientNameBytes visible ASCII characters. A node cuts
	// a longer one, and shows other characters as "?".
	HeaderClient = "Ringkv-Client"

	// HeaderOtherClients is "true" in the response to a request with PriorityBackground, if the node has had other requests for keys within
	// the last second. Listings and totals do not count.
	HeaderOtherClients = "Ringkv-Other-Clients"

	// HeaderIndex, in the response to a query, tells its index from earlier and later ones with the same name. The value is opaque.
	HeaderIndex = "Ringkv-Index"

	// HeaderTraceParent names the caller's trace, as in W3C Trace Context. A node logs it if the request is slow, unless it is malformed.
	HeaderTraceParent = "Traceparent"

	HeaderLastEventID = "Last-Event-Id" // cursor after which a watch continues

	HeaderIdempotencyKey      = "Idempotency-Key"      // 1 to 256 bytes; repeated transactions with the same key run once
	HeaderPriority            = "Priority"             // of a request for keys, as in RFC 9218
	HeaderIdempotencyReplayed = "Idempotency-Replayed" // "true" on the stored response of an earlier request
)

// Media types that the API sends.
const (
	TypeOctetStream = "application/octet-stream" // of values stored without a Content-Type
	TypeJSON        = "application/json"
	TypeNDJSON      = "application/x-ndjson"         // a streamed listing or batch
	TypeBatch       = "application/vnd.ringkv.batch" // the binary form of a batch and of its results
	TypeMergePatch  = "application/merge-patch+json" // of the body of a PATCH
	TypeProblem     = "application/problem+json"
	TypeYAML        = "application/yaml"
	TypeEventStream = "text/event-stream" // a watch
)

// Query parameters of the kv routes.
const (
	QueryConsistency = "consistency"
	QueryTTL         = "ttl"
	QueryKeepTTL     = "keepttl"
	QueryPrefix      = "prefix"
	QueryStart       = "start"
	QueryEnd         = "end"
	QueryLimit       = "limit"
	QueryCursor      = "cursor"
	QueryKeysOnly    = "keys_only"
	QueryKey         = "key"
	QueryToken       = "token"     // for locks
	QueryTimeout     = "timeout"   // of any request for keys
	QueryReverse     = "reverse"   // of a listing: in descending order
	QueryDelimiter   = "delimiter" // of a listing: what follows it in a key is folded
	QueryInitial     = "initial"   // of a watch: begin with the current state
	QueryMinutes     = "minutes"   // of the figures
	QuerySeconds     = "seconds"   // of a CPU profile
	QueryInto        = "into"      // of a restore: replaces the prefix
	QueryFrom        = "from"      // of a standby's step: the cursor of its last restore point
	QueryTo          = "to"        // of a standby's step: the cursor of the next one
	QueryTime        = "time"      // of a standby's step: the time of the next one
	QueryForce       = "force"     // of a resume: even after a switchover
	QueryBrief       = "brief"     // of a standby's state: ask only partition 0, and count no keys
	QueryAt          = "at"        // of a promotion: the cursor of the last restore point

	QueryEffects      = "effects"       // of a restore: a prefix of the effects of groups that have not declared theirs; repeatable
	QueryIgnoreGroups = "ignore_groups" // of a restore: also write the effects and absent journals of consumer groups
)

// Limits of version 1.
const (
	MaxKeyBytes          = 1024
	DefaultMaxValueBytes = 1 << 20 // configurable on the nodes
	MaxContentTypeBytes  = 256
	MaxListLimit         = 1000
	LongPageItems        = 8 * MaxListLimit // see HeaderLongPage
	DefaultListLimit     = 100
	MinTimeout           = time.Millisecond // of a request for keys
	MaxTimeout           = time.Minute
	MinTTL               = time.Millisecond
	MaxTTL               = 87600 * time.Hour

	MaxTxnItems            = 1024    // conditions and operations, both branches together
	MaxTxnBytes            = 8 << 20 // decoded keys and values
	MaxTxnRanges           = 16      // in the conditions and both branches, without appends
	MaxTxnAppends          = 128     // in both branches
	MaxIncludes            = 16      // keys that one append includes
	MaxRangeKeys           = 1000    // that one range of a transaction counts, lists or deletes
	DefaultTxnTimeout      = 5 * time.Second
	MinTxnTimeout          = time.Millisecond
	MaxTxnTimeout          = time.Minute
	MaxIdempotencyKeyBytes = 256

	MaxBatchOps   = MaxTxnItems
	MaxBatchBytes = MaxTxnBytes // decoded keys and values of a batch; also the values that its gets return

	DefaultLockTTL    = 30 * time.Second
	MinLockTTL        = 100 * time.Millisecond
	MaxLockTTL        = 24 * time.Hour
	MaxLockWait       = 10 * time.Minute
	MaxLockOwnerBytes = 256
)

// Consistency is the consistency level of a read.
type Consistency string

const (
	// Linearizable reads see every write that was acknowledged before the read began. This is the default.
	Linearizable Consistency = "linearizable"
	// Stale reads return the contents of any replica as it is. They may be out of date, and work without a majority.
	Stale Consistency = "stale"
	// Snapshot is for listings: a page, or a whole stream, shows all its keys as of one moment during the request.
	Snapshot Consistency = "snapshot"
)

// PriorityBackground is the value of HeaderPriority for bulk work, such as an import. The node answers with HeaderOtherClients if
// the client should rest.
const PriorityBackground = "u=7"
