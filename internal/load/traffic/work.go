package traffic

// Work is an estimate of the CPU time of all nodes, in units of one request without keys (admission.Unit). It is not the time that
// requests take, which grows most for the victims of a noisy client. The table "work" of scripts/compare-etcd.sh checks these weights.
const (
	readWork        = 1.0 / 2
	listWork        = 1.0 / 16
	scanWork        = 1.0 / 40
	pageWork        = 4.0 // even an empty page has cost a scan on each node
	writeWork       = 3.0 / 4
	commitWork      = 2.5
	byteWork        = 1.0 / (8 << 10)
	storedWork      = 1.0 / (1 << 10) // every replica logs it, and writes it to tables several times
	examinedWork    = 1.0 / 1280      // every replica reads and parses it, and may write it again
	instructionWork = 1.0 / 1000
)

// Keys counts the keys that a request has used.
type Keys struct {
	Read, Listed, Written int
	Bytes                 int // of these keys and their values
	Stored                int // the part of Bytes that was written
	Examined              int // further bytes, of values that were only used at their replicas, such as a document with a changed field
	Scanned               int // records of a total, which only their leaders read
	Pages                 int // of listings
	Commits               int // one for each partition that replicates a write
}

// Write returns the Keys of a single put or delete with so many bytes of key and value.
func Write(bytes int) Keys { return Keys{Written: 1, Bytes: bytes, Stored: bytes, Commits: 1} }

func (k *Keys) work() float64 {
	keys := float64(k.Read)*readWork + float64(k.Listed)*listWork + float64(k.Written)*writeWork
	bytes := float64(k.Bytes)*byteWork + float64(k.Stored)*storedWork + float64(k.Examined)*examinedWork
	return keys + bytes + float64(k.Scanned)*scanWork + float64(k.Pages)*pageWork + float64(k.Commits)*commitWork
}

// Count counts one request, or one command of a pipeline.
func (r *Request) Count() { r.add(Usage{Requests: 1, Work: 1}) }

// Used counts keys.
func (r *Request) Used(k Keys) {
	r.add(Usage{Keys: float64(k.Read + k.Listed + k.Written), Bytes: float64(k.Bytes + k.Examined), Work: k.work()})
}

// Computed counts the instructions of a script.
func (r *Request) Computed(instructions int) {
	r.add(Usage{Work: float64(instructions) * instructionWork})
}

// workScale is the resolution of Request.work.
const workScale = 1 << 10

func (r *Request) add(u Usage) {
	if r != nil && r.Board != nil && u.Work > 0 {
		r.work.Add(int64(u.Work * workScale))
		r.Board.add(&r.Sender, u)
	}
}
