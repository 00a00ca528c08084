package txn

import (
	"math/bits"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// MaxAboveWatermark is how many transactions an incarnation may have started above its watermark. Groups keep the records of
// all of them, so a node with one unfinished transaction takes a new incarnation instead of adding more.
const MaxAboveWatermark = 100_000

// WatermarkTracker numbers the transactions of one incarnation, and computes its watermark (R9).
type WatermarkTracker struct {
	node        ring.NodeID
	incarnation uint32
	next        uint64   // the next seq to assign
	watermark   uint64   // the lowest unfinished seq, or next
	done        []uint64 // bitmap: bit i of word w is set if seq base+64w+i is finished
	base        uint64   // a multiple of 64, at most watermark
	unfinished  uint64

	// privateFrom is the first number to which firstPrivateSeq is added outside of the tracker, 0 if there is none. The fields above
	// count without that gap.
	privateFrom uint64
}

// NewWatermarkTracker returns the tracker of a new incarnation. Its first seq is 1.
func NewWatermarkTracker(node ring.NodeID, incarnation uint32) *WatermarkTracker {
	return &WatermarkTracker{node: node, incarnation: incarnation, next: 1, watermark: 1}
}

// UsePrivateIDs makes the seq of the next transaction jump into the range whose IDs are keyed with IDKeys.Private. Further calls do
// nothing. The skipped seqs count as finished.
func (wt *WatermarkTracker) UsePrivateIDs() {
	if wt.privateFrom == 0 {
		wt.privateFrom = wt.next
	}
}

// seqOf returns the seq of the transaction with this number.
func (wt *WatermarkTracker) seqOf(number uint64) uint64 {
	if wt.privateFrom != 0 && number >= wt.privateFrom {
		return number + firstPrivateSeq
	}
	return number
}

// numberOf is the inverse of seqOf. It returns false unless Begin has returned t.
func (wt *WatermarkTracker) numberOf(t command.TxnID) (uint64, bool) {
	number := t.Seq
	if wt.privateFrom != 0 && number >= firstPrivateSeq {
		number -= firstPrivateSeq
	}
	return number, t.Node == wt.node && t.Incarnation == wt.incarnation && number > 0 && number < wt.next && wt.seqOf(number) == t.Seq
}

// Began reports whether Begin has returned t.
func (wt *WatermarkTracker) Began(t command.TxnID) bool {
	_, began := wt.numberOf(t)
	return began
}

// Begin returns the ID of a new transaction, which is unfinished until Finish.
func (wt *WatermarkTracker) Begin() command.TxnID {
	t := command.TxnID{Node: wt.node, Incarnation: wt.incarnation, Seq: wt.seqOf(wt.next)}
	wt.next++
	wt.unfinished++
	return t
}

// Finish must be called when every group has acknowledged a final state of t, and the response of its idempotency key is
// stored. It returns false if t is not an unfinished transaction of this incarnation.
func (wt *WatermarkTracker) Finish(t command.TxnID) bool {
	number, began := wt.numberOf(t)
	if !began || number < wt.watermark || wt.finished(number) {
		return false
	}
	wt.set(number)
	wt.unfinished--
	wt.advance()
	return true
}

// Watermark returns the lowest unfinished seq, or the next seq if all are finished. All transactions below it are finished in
// every group (R9).
func (wt *WatermarkTracker) Watermark() uint64 { return wt.seqOf(wt.watermark) }

// Incarnation returns the incarnation that the tracker was made for.
func (wt *WatermarkTracker) Incarnation() uint32 { return wt.incarnation }

// Full reports whether new transactions need a new incarnation.
func (wt *WatermarkTracker) Full() bool { return wt.next-wt.watermark > MaxAboveWatermark }

func (wt *WatermarkTracker) finished(seq uint64) bool {
	w := (seq - wt.base) / 64
	return w < uint64(len(wt.done)) && wt.done[w]&(1<<(seq%64)) != 0
}

func (wt *WatermarkTracker) set(seq uint64) {
	w := (seq - wt.base) / 64
	for uint64(len(wt.done)) <= w {
		wt.done = append(wt.done, 0)
	}
	wt.done[w] |= 1 << (seq % 64)
}

// advance moves the watermark to the lowest unfinished seq, and drops the words of the bitmap below it.
func (wt *WatermarkTracker) advance() {
	for {
		w := (wt.watermark - wt.base) / 64
		if w >= uint64(len(wt.done)) {
			break
		}
		wt.watermark += uint64(bits.TrailingZeros64(^(wt.done[w] >> (wt.watermark % 64))))
		if wt.watermark < wt.base+64*(w+1) {
			break
		}
	}
	if whole := (wt.watermark - wt.base) / 64; whole > 0 {
		wt.done = wt.done[min(whole, uint64(len(wt.done))):]
		wt.base += 64 * whole
	}
}
