package storage

import (
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// maxItemChunks is an upper bound of the number of chunks of a value in this partition.
func (p *Partition) maxItemChunks() int {
	if p.meta.Longest+layout.ItemHeadMax <= engine.MaxValueBytes {
		return 0
	}
	return int(p.meta.Longest/engine.MaxValueBytes) + 1
}

// txnCost is an upper bound of what a command about a transaction adds to a batch: its own work, the GC beside it, and three
// incarnation records: for the watermark, for past decisions that the GC adds, and for past decisions that get a record of
// their own.
func (p *Partition) txnCost(data []byte) int {
	h, err := command.Inspect(data, nil)
	if err != nil {
		return 0
	}
	n := p.txns.node(h.ID.Node)
	i := n.incarnation(h.ID.Incarnation)
	cost := 3*incarnationCost + p.gcCostPerEntry(n, i, h.Watermark)
	if h.Kind == command.KindWatermark || h.Kind == command.KindClose || h.Kind == command.KindForget {
		return cost
	}
	rec := i.record(h.ID.Seq)
	was := 0
	if rec != nil {
		was = int(rec.body)
	}
	if h.Kind == command.KindDecide || h.Kind == command.KindCommit {
		return cost + p.commitCost(rec, len(data))
	}
	cost += p.deferredCost(rec)
	switch h.Kind {
	case command.KindPrepare:
		body := len(data)
		if command.HasRanges(data) {
			body += narrowingCost
		}
		return cost + p.overdueCost(data) + recordCost(len(data), body, was)
	case command.KindSingle:
		return cost + p.singleCost(data, was)
	}
	// The record of a NO, or of a YES with another promise.
	return cost + recordCost(participantCount(rec), maxInlineBody, was)
}

func participantCount(r *txnRecord) int {
	if r == nil || r.inDoubt == nil {
		return 0
	}
	return len(r.inDoubt.Participants)
}

// commitCost is the cost that the YES record has stored, and that of a response in the command.
func (p *Partition) commitCost(r *txnRecord, response int) int {
	if r == nil || r.state == command.TxnNo {
		return 0
	}
	cost := responseCost(response) + recordCost(participantCount(r), maxInlineBody, 0)
	if r.state != command.TxnYes {
		return cost
	}
	return min(cost+int(r.cost), engine.MaxApplyBytes+recordCost(participantCount(r), 0, 0))
}

// gcCostPerEntry is an upper bound of the GC beside an entry: all records that it may remove, or its budget and the last removal.
func (p *Partition) gcCostPerEntry(n *nodeTxns, i *incarnation, watermark uint64) int {
	if i == nil {
		return 0
	}
	all, largest := 0, 0
	end := max(n.limit(i), watermark)
	for at := 0; at < len(i.records) && at < gcPerEntry && i.records[at].seq < end; at++ {
		one := recordCost(0, 0, int(i.records[at].body))
		all, largest = all+one, max(largest, one)
	}
	return min(all, gcBytesPerEntry+largest)
}

// gcCost is an upper bound of KindGC: the dirty incarnations, its budget, and the last removal, which may exceed the budget.
func (p *Partition) gcCost(limit int) int {
	dirty := len(p.txns.dirty) * incarnationCost
	if limit == 0 {
		return dirty
	}
	return dirty + gcBytes + recordCost(0, 0, max(engine.MaxApplyBytes, command.MaxResponseBytes)) + 2*incarnationCost
}

// singleCost is an upper bound of a single, from its operations and the longest value in the partition. A single that exceeds
// MaxApplyBytes is refused when it is applied.
func (p *Partition) singleCost(data []byte, was int) int {
	longest := max(int(p.meta.Longest), maxNumber)
	branches := [2]opsCost{{longest: longest}, {longest: longest}}
	participants, conditions, err := command.VisitOps(data, func(branch int, op command.TxnOp) {
		branches[branch].add(&op, p.maxItemChunks())
	})
	if err != nil {
		return 0
	}
	vote := max(branches[0].results, branches[1].results) + conditions*resultOverhead + 2*(command.MaxKeyBytes+resultOverhead)
	cost := max(branches[0].writes, branches[1].writes) + recordCost(participants, vote, was) + idempotencyCost(participants)
	cost += responseCost(maxInlineBody)
	return min(cost+p.overdueCost(data), engine.MaxApplyBytes+recordCost(participants, 0, was))
}

// opsCost is an upper bound of what the operations of a branch write, and of their results, which are stored. Both sums
// end at MaxApplyBytes, so they do not overflow 32 bits.
type opsCost struct{ writes, results, longest int }

func (c *opsCost) add(op *command.TxnOp, mostChunks int) {
	if op.Range != nil { // any number of keys of any length
		c.writes, c.results = engine.MaxApplyBytes, engine.MaxApplyBytes
		return
	}
	c.longest = max(c.longest, len(op.Value)) // a later get may return it
	c.results += len(op.Key) + resultOverhead + maxNumber
	if op.Kind == command.OpInspect {
		c.results += command.MaxContentTypeBytes + maxNumber
	}
	if op.Kind.Gets() {
		c.results = min(c.results+c.longest, engine.MaxApplyBytes)
		return
	}
	length := len(op.Value) + len(op.ContentType)
	switch op.Kind.Traits().Stores {
	case command.CountedValue:
		length = command.MaxContentTypeBytes + 2*maxNumber
	case command.StoredValue:
		length = command.MaxContentTypeBytes + c.longest
	case command.EditedValue:
		c.longest = max(c.longest, int(min(op.Edit.MaxBytes, command.MaxValueBytes)))
		length = command.MaxContentTypeBytes + c.longest
	}
	writes := 5 + length/engine.MaxValueBytes + 1 + mostChunks
	c.writes = min(c.writes+layout.ItemFixedMax+length+writes*layout.WriteCost(len(op.Key)), engine.MaxApplyBytes)
}

// maxChunks is the number of chunks of the longest value.
const maxChunks = (command.MaxValueBytes + engine.MaxValueBytes - 1) / engine.MaxValueBytes

// fastPathRoom is more than any frequent command adds to a batch, with the GC beside it and the watermarks.
const fastPathRoom = engine.MaxApplyBytes + 3*gcBytesPerEntry

// Fits reports whether the next entry fits into a batch that has room for so many bytes, in addition to Flush. Usually the
// batch is so empty that the entry need not be decoded.
func (p *Partition) Fits(data []byte, room int) bool {
	if len(data) > 1 && room >= fastPathRoom {
		switch command.Kind(data[1]) {
		case command.KindPut, command.KindDelete, command.KindPrepare, command.KindSingle, command.KindCommit, command.KindAbort,
			command.KindWatermark:
			return true
		}
	}
	return p.ApplyCost(data) <= room
}

// ApplyCost is an upper bound of what applying an entry next adds to Batch.Size, without Flush. For a commit it depends on the
// record. It is no part of the replicated state, and a Batch applies an entry that exceeds it all the same.
func (p *Partition) ApplyCost(data []byte) int {
	if len(data) > 1 && command.IsTxn(command.Kind(data[1])) {
		return p.txnCost(data)
	}
	c, err := command.Decode(data)
	if err != nil || !c.Valid() {
		return 0
	}
	switch c.Kind {
	case command.KindPut:
		return p.putCost(len(c.Key), len(c.Value))
	case command.KindRestore:
		return p.restoreCost(c.Restore)
	case command.KindDelete:
		return (2 + maxChunks) * layout.WriteCost(len(c.Key))
	case command.KindExpire:
		deferred := int(min(c.Limit, MaxExpire))
		if !p.locks.HasRanges() {
			deferred = min(deferred, p.locks.Len())
		}
		return deferred * layout.WriteCost(command.MaxKeyBytes)
	case command.KindPurge:
		most := (2 + maxChunks) * layout.WriteCost(command.MaxKeyBytes) // of one key
		return min(int(min(c.Limit, MaxPurge))*most, gcBytes+most)
	case command.KindGC:
		return p.gcCost(int(min(c.Limit, MaxGC)))
	case command.KindExpireLeases:
		return int(min(c.Limit, lease.MaxExpire)) * lease.Cost(command.MaxKeyBytes)
	case command.KindAcquireLease, command.KindCancelLease, command.KindRenewLease, command.KindReleaseLease:
		return lease.Cost(len(c.Lease.Name))
	}
	return 0
}

// putCost is an upper bound of what a put adds: the item, the old and the new entry of the expiry index, all chunks of the new and
// the old value, and an expired item that it replaces.
func (p *Partition) putCost(key, value int) int {
	writes := 4 + value/engine.MaxValueBytes + 1 + p.maxItemChunks()
	return layout.ItemHeadMax + value + writes*layout.WriteCost(key)
}

// FlushCost is an upper bound of what one Partition.Flush adds to Batch.Size, without the key index.
const FlushCost = layout.MaxConfBytes + layout.MaxTimelinesBytes + command.MaxKeyBytes + 2*command.MaxCursorBytes + 320 +
	engine.WriteOverhead + maxDirty*incarnationCost

// cost is an upper bound of what committing either branch adds to a batch, for a record with a body of this length. It does not
// include the response for an idempotency key and the GC. It decides votes, so changing it or what it calls needs a feature level.
func (e *evaluation) cost(body int, level feature.Level) int {
	most := 0
	for _, o := range [...]*pendingWrites{&e.then, &e.otherwise} {
		n := 0
		for i := range o.writes {
			n += o.writes[i].cost()
		}
		most = max(most, n)
	}
	vote := int(e.size) + len(e.vote.If)*resultOverhead + 2*(command.MaxKeyBytes+resultOverhead)
	if level >= feature.LargeTouches {
		vote -= int(e.touched) // they are not in the vote
	}
	return most + e.deferralCost + recordCost(len(e.prepare.Participants), vote, body) + idempotencyCost(len(e.prepare.Participants))
}

// recordCost is an upper bound of what storing a transaction record adds to a batch, for the lengths of the new and the old
// body.
func recordCost(participants, body, was int) int {
	chunks := body/engine.MaxValueBytes + 1 + was/engine.MaxValueBytes + 1
	return maxTxnRecordBytes(participants) + body + (1+chunks)*layout.WriteCost(layout.TxnIDBytes+4)
}

// deferralCost is an upper bound of what deferring the expiry of a key adds to a batch.
func deferralCost(key []byte, r *layout.Item) int {
	if r.ExpiresAt == 0 {
		return 0
	}
	return layout.WriteCost(len(key))
}

// deferredCost is an upper bound of what expireDeferred adds to a batch after r's locks are released.
func (p *Partition) deferredCost(r *txnRecord) int {
	if len(p.deferred) == 0 || r == nil {
		return 0
	}
	cost := 0
	for _, key := range p.deferredInRanges(r) {
		cost += layout.WriteCost(len(key))
	}
	for i := range r.locks {
		key := r.locks[i].ItemKey()
		if _, ok := p.deferred[string(key)]; ok {
			cost += layout.WriteCost(len(key))
		}
	}
	return cost
}
