package vacuum

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// task is what the driver has a member do. The texts travel between nodes.
type task string

// The tasks, in the order of a vacuum. DESIGN.md describes them.
const (
	taskSurvey    task = "survey"
	taskPurge     task = "purge"
	taskResponses task = "responses"
	taskSeal      task = "seal"
	taskSync      task = "sync"
	taskCut       task = "cut"
	taskCompact   task = "compact"
)

// indexes has a raft index for each partition, and for the metadata group.
type indexes = map[ring.PartitionID]uint64

// request starts a task at a member, or asks how it is. Without a task it changes nothing there. It travels as JSON, like answer.
type request struct {
	Task task `json:"task,omitempty"`
	// ID is the same in all requests for one run of a task. A request with another ID ends that run.
	ID        uint64 `json:"id"`
	Placement uint64 `json:"placement"` // see placementOf
	// Indexes are what the member must have applied before the task does anything else. For sync and cut they are the cut.
	Indexes indexes `json:"indexes,omitempty"`

	Records   bool                                `json:"records,omitempty"`   // purge: also wait for the records of finished transactions
	Responses map[ring.PartitionID]command.Millis `json:"responses,omitempty"` // responses: see stored.Responses
	Seal      uint64                              `json:"seal,omitempty"`      // seal and cut: a random number that connects the two
}

// answer is the state of a task. Its texts continue a sentence that begins with the member's name.
type answer struct {
	Obstacle string  `json:"obstacle,omitempty"` // why the vacuum cannot succeed now, and the remedy; the other fields do not count then
	Failure  string  `json:"failure,omitempty"`  // the task has ended with an error
	Result   *result `json:"result,omitempty"`   // the task has succeeded
	Doing    string  `json:"doing,omitempty"`    // the task runs
}

// result is what tasks find. Each number is the highest among the replicas of a partition.
type result struct {
	Standby  bool `json:"standby,omitempty"`  // without a task: some replica belongs to a standby
	Unsealed bool `json:"unsealed,omitempty"` // cut: a member has restarted since the seal, and has kept its change log

	Applied indexes `json:"applied,omitempty"` // survey and seal
	Terms   indexes `json:"terms,omitempty"`   // survey
	Served  indexes `json:"served,omitempty"`  // survey: the term of a leader that has applied all entries of earlier terms

	Responses map[ring.PartitionID]command.Millis `json:"responses,omitempty"`    // responses: the expiry time of the last one
	WaitLeft  time.Duration                       `json:"wait_left_ns,omitempty"` // responses: 0 if none is left to wait for
}

func (r *result) merge(other *result) {
	r.Standby = r.Standby || other.Standby
	r.Unsealed = r.Unsealed || other.Unsealed
	raise(&r.Applied, other.Applied)
	raise(&r.Terms, other.Terms)
	raise(&r.Served, other.Served)
	raise(&r.Responses, other.Responses)
	r.WaitLeft = max(r.WaitLeft, other.WaitLeft)
}

func raise[T ~uint64](into *map[ring.PartitionID]T, from map[ring.PartitionID]T) {
	if *into == nil {
		*into = make(map[ring.PartitionID]T)
	}
	for p, n := range from {
		(*into)[p] = max((*into)[p], n)
	}
}

// placementOf returns a number other than 0 that identifies the members and their replicas. A replica that moves away and back gets a new
// ID, so the number does not return.
func placementOf(s *meta.State) uint64 {
	var b []byte
	for _, n := range s.Present() {
		b = binary.AppendUvarint(b, uint64(n.ID))
	}
	for _, replicas := range s.Placement {
		b = append(b, 0)
		for _, id := range replicas {
			b = binary.AppendUvarint(b, uint64(id))
		}
	}
	sum := sha256.Sum256(b)
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}
