package listing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// scanRequest asks a node for a page of some partitions.
type scanRequest struct {
	List
	partitions []ring.PartitionID
	// omit allows the answer to omit large values: the requesting node gets those that it needs one by one.
	omit bool
	// sizes asks for the lengths of the values that KeysOnly leaves out.
	sizes bool
	// entries is how many entries of its index the node may read; 0 if it must scan each partition.
	entries int
	// witnessed says that the listing asks all leading nodes, and checks their testimonies.
	witnessed bool
	// local is set if the request has not left its node. Its claim is then that of the whole listing, and its answer is not encoded.
	local bool
}

// scanResponse is a node's page, and the partitions that it does not lead with the nodes to ask instead (0: unknown).
type scanResponse struct {
	Page
	notLed    []ring.PartitionID
	leaders   []ring.NodeID
	testimony testimony
}

// minPartBytes is how much a scan may read of each partition, however many there are.
const minPartBytes = 64 << 10

// scanLocal reads those of the requested partitions that this node leads.
func (r *Lister) scanLocal(ctx context.Context, req scanRequest) (resp scanResponse, err error) {
	var locked []executor.LockedPartition
	r.cfg.Executor.NoteReads()
	led, err := r.confirmScan(ctx, &req, &resp.testimony)
	if err == nil {
		locked, err = r.cfg.Executor.Locks(ctx, &led, req.Start, req.End)
	}
	if err == nil {
		err = resp.skipAll(append(led.Refused, r.awaitRanges(ctx, locked)...))
	}
	if err != nil {
		return scanResponse{}, err
	}
	if req.Definitions {
		locked = lockedDefinitions(locked)
	}
	refused := resp
	err = req.withMemory(ctx, func() error { // the confirmation holds for any later view
		v := r.cfg.Engine.View()
		defer v.Close()
		if err := worker.Refusal(led.Mode()); err != nil {
			return err
		}
		if req.entries > 0 && !led.Intact() { // the scan of each partition finds out which one is gone
			req.entries = 0
		}
		resp = refused
		return r.scanView(ctx, v, locked, req, &resp)
	})
	return resp, err
}

// awaitRanges waits for the transactions that hold ranges: their keys may be deleted already. It ends at the first error of a partition.
func (r *Lister) awaitRanges(ctx context.Context, locked []executor.LockedPartition) (refused []executor.Refusal) {
	for _, l := range locked {
		for _, key := range l.Ranges {
			if _, err := r.cfg.Executor.ConfirmKeyRead(ctx, l.Partition, key); err != nil {
				refused = append(refused, executor.Refusal{Partition: l.Partition, Err: err})
				break
			}
		}
	}
	return refused
}

// scanView sets the page of resp, from the requested partitions that resp does not name as not led. If req has entries, the caller has
// made sure that v has their replicas.
func (r *Lister) scanView(ctx context.Context, v engine.View, locked []executor.LockedPartition, req scanRequest, resp *scanResponse) error {
	req.partitions = resp.led(req.partitions)
	parts, err := []Page{{}}, storage.ErrNoIndex
	next := r.narrowByIndex(v, &req)
	if req.usesIndex() {
		parts[0], err = r.scanIndex(ctx, v, locked, &req)
	}
	if _, lost := leaderOf(err); lost || errors.Is(err, storage.ErrNoIndex) {
		confirmed := make([]confirmedRead, len(req.partitions))
		for i, p := range req.partitions {
			confirmed[i].p = p
			if at := slices.IndexFunc(locked, func(l executor.LockedPartition) bool { return l.Partition == p }); at >= 0 {
				confirmed[i].locked = locked[at].Keys
			}
		}
		parts, err = r.scanConfirmed(ctx, v, confirmed, resp, req.List)
	}
	if err != nil {
		return err
	}
	resp.Page = merge(append(parts, Page{Next: next}), req.List)
	if err := r.getLockedValues(ctx, locked, &req.List, &resp.Page); err != nil {
		return err
	}
	return r.readValues(ctx, v, &req, resp)
}

// readValues reads the large values of a node's page that it must send, and takes the memory for its answer.
func (r *Lister) readValues(ctx context.Context, v engine.View, req *scanRequest, resp *scanResponse) error {
	limit := math.MaxInt
	if req.omit {
		limit = scanValueBytes
	}
	more := min(omittedBytes(resp.Items), limit) // the values that are still to be read
	if !req.local {
		more = 2*more + resp.carriedBytes() // and the encoding of the page
	}
	if err := takeForPage(ctx, req.partitions, more); err != nil {
		return err
	}
	return r.readOmitted(v, &req.List, resp.Items, limit)
}

// run is what was read so far of a partition.
type run struct {
	Page
	from confirmedRead
	full bool // it has as many items as were asked for
}

// minPartItems is how many items a scan asks of each partition at least, if it may return as many.
const minPartItems = 16

// likelyShare returns how many of the first limit items one of so many partitions hardly ever exceeds: the mean and three standard
// deviations, since hashing spreads the keys evenly.
func likelyShare(limit, partitions int) int {
	mean := float64(limit) / float64(max(partitions, 1))
	return int(mean+3*math.Sqrt(mean)) + minPartItems
}

// scanConfirmed reads what the first l.Limit items of all partitions together need. It asks each partition for somewhat more than
// its share, and then some of them for the rest.
func (r *Lister) scanConfirmed(ctx context.Context, v engine.View, confirmed []confirmedRead, resp *scanResponse, l List) ([]Page, error) {
	if l.Delimiter != "" {
		return r.scanFolded(ctx, v, confirmed, resp, l)
	}
	l.MaxBytes = max(l.MaxBytes/max(len(confirmed), 1), minPartBytes) // bounds the memory for many partitions of large values
	l.sharers = 2 * len(confirmed)                                    // each may be scanned twice
	share := l
	share.Limit = min(l.Limit, likelyShare(l.Limit, len(confirmed)))
	var runs []run
	for _, c := range confirmed {
		p, err := r.scanPartition(ctx, v, c, share)
		if resp.skip(c.p, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		runs = append(runs, run{p, c, share.Limit < l.Limit && len(p.Items) >= share.Limit && p.Next != nil})
	}
	bound := l.narrow(runs)
	parts := make([]Page, len(runs))
	for i := range runs {
		if runs[i].full && l.includes(runs[i].Next) {
			if err := r.extend(ctx, v, &runs[i], l, bound); err != nil {
				return nil, err
			}
		}
		parts[i] = runs[i].Page
	}
	return parts, nil
}

// narrow ends the range of l behind the last item that the page can have, and returns where. It returns nil if that is not known.
func (l *List) narrow(runs []run) (bound []byte) {
	if !slices.ContainsFunc(runs, func(r run) bool { return r.full }) {
		return nil
	}
	var keys [][]byte
	for i := range runs {
		for j := range runs[i].Items {
			keys = append(keys, runs[i].Items[j].Key)
		}
	}
	if len(keys) < l.Limit {
		return nil
	}
	slices.SortFunc(keys, bytes.Compare)
	if l.Reverse {
		l.Start = keys[len(keys)-l.Limit]
		return l.Start
	}
	l.End = append(slices.Clone(keys[l.Limit-1]), 0)
	return l.End
}

// includes reports whether a part that ends at next lacks keys of the range.
func (l *List) includes(next []byte) bool {
	if l.Reverse {
		return bytes.Compare(next, l.Start) > 0
	}
	return l.End == nil || bytes.Compare(next, l.End) < 0
}

// extend reads on in a partition until the range of l ends. bound is the end if there may be keys behind it.
func (r *Lister) extend(ctx context.Context, v engine.View, p *run, l List, bound []byte) error {
	more, err := r.scanPartition(ctx, v, p.from, l.from(p.Next))
	if err != nil {
		return err
	}
	if l.Reverse {
		p.Items = append(more.Items, p.Items...)
	} else {
		p.Items = append(p.Items, more.Items...)
	}
	if p.Next = more.Next; p.Next == nil {
		p.Next = bound
	}
	return nil
}

// scanPartition reads one partition: each key as it was at some moment since the leadership was confirmed.
func (r *Lister) scanPartition(ctx context.Context, v engine.View, c confirmedRead, l List) (Page, error) {
	if _, err := keyread.ReplicaMeta(v, c.p); err != nil {
		return Page{}, err
	}
	scan := func(l List) (Page, error) {
		found, next, err := storage.Scan(v, c.p, r.scanOptions(&l, c.locked, admitItems(ctx, c.p)))
		if err != nil {
			r.cfg.Corrupt(c.p, err)
		}
		page := Page{Items: make([]Item, len(found)), Next: next}
		for i := range found {
			page.Items[i] = r.cfg.LeaderItem(v, &found[i], c.p)
		}
		return page, err
	}
	return r.scanAndReread(ctx, l, scan, c.locked, func([]byte) ring.PartitionID { return c.p })
}

func (r *Lister) scanOptions(l *List, locked [][]byte, admit func(int) error) storage.ScanOptions {
	o := storage.ScanOptions{
		Start: l.Start, End: l.End, Limit: l.Limit, MaxBytes: l.MaxBytes, KeysOnly: l.KeysOnly, OmitLarge: true, Reverse: l.Reverse,
		Folders: l.folders(), Definitions: l.Definitions, Unsure: locked, Admit: admit, OnExpired: r.cfg.Executor.HurryPurges,
	}
	l.Filter.Apply(&o, MaxExamined/max(l.sharers, 1))
	return o
}

// scanAndReread scans until it has an item that is still there once the ascending locked keys are read again. owner returns the partition
// of such a key.
func (r *Lister) scanAndReread(
	ctx context.Context, l List, scan func(List) (Page, error), locked [][]byte, owner func(key []byte) ring.PartitionID,
) (Page, error) {
	for {
		p, err := scan(l)
		if err != nil || len(locked) == 0 {
			return p, err
		}
		found := len(p.Items)
		err = r.reread(ctx, locked, owner, &p, l)
		if err != nil || p.Next == nil || len(p.Items) > 0 || found == 0 { // the last: it found only expired keys
			return p, err
		}
		l = l.from(p.Next)
	}
}

// Reading a key again takes a round trip and a goroutine, and one transaction can hold a thousand keys.
const (
	ownRereads    = 16   // keys that any listing may read again at a time
	sharedRereads = 1024 // further ones, for all listings of a node
)

// reread reads those keys of a part again that a transaction held exclusively, since the scan may have found outdated values.
func (r *Lister) reread(ctx context.Context, all [][]byte, owner func(key []byte) ring.PartitionID, p *Page, l List) error {
	if p.Next != nil && l.includes(p.Next) { // the keys behind it belong to the next page
		l = l.until(p.Next)
	}
	keys := slices.DeleteFunc(slices.Clone(l.within(all)), func(k []byte) bool { return l.inKnownFolder(p.Items, k) })
	for _, k := range keys {
		if i, found := search(p.Items, k); !found { // the transaction may create it
			p.Items = slices.Insert(p.Items, i, Item{Item: storage.Item{Key: k}})
		}
	}
	locked := func(it *Item) bool { return hasKey(keys, it.Key) }
	calls := ownRereads
	if more := min(len(keys)-ownRereads, sharedRereads/2); more > 0 && r.rereads.TryAcquire(int64(more)) {
		defer r.rereads.Release(int64(more))
		calls += more
	}
	return p.getAgain(ctx, calls, locked, func(ctx context.Context, it *Item) (Item, error) {
		return r.scanKey(ctx, owner(it.Key), it.Key, List{KeysOnly: l.KeysOnly || l.folders().Of(it.Key) != nil, Filter: l.Filter})
	})
}

// scanKey waits until no transaction holds a key, and reads it as a scan does: without a large value, which the page may not need.
func (r *Lister) scanKey(ctx context.Context, p ring.PartitionID, key []byte, l List) (Item, error) {
	v, err := r.cfg.Executor.View(ctx, p, [][]byte{key}, nil)
	if err != nil {
		return Item{}, err
	}
	defer v.Close()
	l.Start, l.End = key, append(slices.Clip(key), 0)
	found, _, err := storage.Scan(v, p, r.scanOptions(&l, nil, admitItems(ctx, p)))
	if len(found) == 0 {
		return Item{}, cmp.Or(r.cfg.Reported(p, err), engine.ErrNotFound)
	}
	return r.cfg.LeaderItem(v, &found[0], p), nil
}

// getLockedValues gets the large values of a page that scanKey has omitted. The view of the scan may have older ones.
func (r *Lister) getLockedValues(ctx context.Context, locked []executor.LockedPartition, l *List, page *Page) error {
	if len(locked) == 0 {
		return nil
	}
	omitted := func(it *Item) bool {
		return it.Omitted > 0 && slices.ContainsFunc(locked, func(l executor.LockedPartition) bool { return hasKey(l.Keys, it.Key) })
	}
	return page.getAgain(ctx, maxValueReads, omitted, func(ctx context.Context, it *Item) (Item, error) {
		now, err := r.store.GetLocal(ctx, it.Partition, it.Key)
		if err != nil {
			return Item{}, err
		}
		return l.replacement(it, now)
	})
}

// hasKey reports whether key is among the ascending keys.
func hasKey(keys [][]byte, key []byte) bool {
	_, found := slices.BinarySearchFunc(keys, key, bytes.Compare)
	return found
}

// confirmedRead is a partition that this node was confirmed to lead.
type confirmedRead struct {
	p      ring.PartitionID
	locked [][]byte // keys that transactions held exclusively then, ascending
}

// within returns those of the ascending keys that are in the range of l.
func (l *List) within(keys [][]byte) [][]byte {
	from, _ := slices.BinarySearchFunc(keys, l.Start, bytes.Compare)
	to := len(keys)
	if l.End != nil {
		to, _ = slices.BinarySearchFunc(keys, l.End, bytes.Compare)
	}
	return keys[min(from, to):to]
}

// leaderOf reports whether an error says that this node does not lead a partition, and which node does; 0 if that is not known.
func leaderOf(err error) (leader ring.NodeID, lost bool) {
	if e, ok := errors.AsType[*replica.NotLeaderError](err); ok {
		return e.Leader.Node(), true
	}
	return 0, errors.Is(err, replica.ErrDropped)
}

// skip notes a partition that could not be read because this node does not lead it. It returns false for other errors and for none.
func (r *scanResponse) skip(p ring.PartitionID, err error) bool {
	leader, lost := leaderOf(err)
	if lost {
		r.notLed, r.leaders = append(r.notLed, p), append(r.leaders, leader)
	}
	return lost
}

// led returns those of the requested partitions that the response does not name as not led.
func (r *scanResponse) led(requested []ring.PartitionID) []ring.PartitionID {
	if len(r.notLed) == 0 {
		return requested
	}
	return slices.DeleteFunc(slices.Clone(requested), func(p ring.PartitionID) bool { return slices.Contains(r.notLed, p) })
}

// skipAll calls skip for each partition, and returns the first error that this leaves.
func (r *scanResponse) skipAll(refused []executor.Refusal) error {
	for _, f := range refused {
		if !r.skip(f.Partition, f.Err) {
			return f.Err
		}
	}
	return nil
}

// handleScan answers another node's scan.
func (r *Lister) handleScan(ctx context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	return r.answerScan(ctx, body, false)
}

// handleDefinitions answers another node's scan with List.Definitions.
func (r *Lister) handleDefinitions(ctx context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	return r.answerScan(ctx, body, true)
}

func (r *Lister) answerScan(ctx context.Context, body []byte, definitions bool) ([]byte, error) {
	req, err := decodeScanRequest(body)
	if err != nil {
		return nil, err
	}
	req.Definitions = definitions
	resp, err := r.scanLocal(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp.append(nil, &req), nil
}
