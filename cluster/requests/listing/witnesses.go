package listing

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// A listing of all partitions asks every leading node. If each of them also asked its followers whether it still leads, the messages would
// grow with the square of the nodes. So each answer has a testimony, and the listing checks these against each other
// (cluster/replication/readindex/DESIGN.md, "Reads of all nodes").

// testimony is what a node adds to its page if the request has scanRequest.witnessed.
type testimony struct {
	self  readindex.Witness   // the node, when it handled the request
	needs []readindex.Witness // the page is valid only if these have answered the same listing
}

// confirmScan confirms the leaderships of a request, or notes in t which other nodes must do that.
func (r *Lister) confirmScan(ctx context.Context, req *scanRequest, t *testimony) (executor.Leaderships, error) {
	if !req.witnessed {
		return r.cfg.Executor.ConfirmAll(ctx, req.partitions)
	}
	shares := r.cfg.Router.Shares(nil, 0) // if the listing's node sees other leaders, it repeats the request without witnesses
	led, err := r.cfg.Executor.ConfirmAllBy(ctx, req.partitions, func(id ring.NodeID) bool {
		return slices.ContainsFunc(shares, func(s router.Share) bool { return s.Node == id })
	})
	*t = testimony{r.cfg.Executor.AsWitness(), led.Witnesses}
	return led, err
}

// confirmedBy reports whether each witness that t needs has answered, with the version that t names. answers are those to the same
// attempt of a listing or a snapshot, by the node that was asked.
func (t testimony) confirmedBy(answers map[ring.NodeID]testimony) bool {
	return !slices.ContainsFunc(t.needs, func(w readindex.Witness) bool { return answers[w.Node].self != w })
}

const witnessBytes = 4 + 8 + 8

// append encodes the node itself, the number of the others, and those.
func (t *testimony) append(dst []byte) []byte {
	dst = appendWitness(slices.Grow(dst, 2+witnessBytes*(1+len(t.needs))), t.self)
	dst = binary.AppendUvarint(dst, uint64(len(t.needs)))
	for _, w := range t.needs {
		dst = appendWitness(dst, w)
	}
	return dst
}

func nextTestimony(d *codec.Decoder) testimony {
	t := testimony{self: nextWitness(d)}
	n := d.UpTo(uint64(len(d.Rest) / witnessBytes))
	for t.needs = slices.Grow(t.needs, int(n)); n > 0 && d.Err == nil; n-- {
		t.needs = append(t.needs, nextWitness(d))
	}
	return t
}

// appendWitness encodes the node (u32), and the instance and the changes of its version (u64).
func appendWitness(dst []byte, w readindex.Witness) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(w.Node))
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, w.Version.Instance), w.Version.Changes)
}

func nextWitness(d *codec.Decoder) (w readindex.Witness) {
	if b := d.Next(witnessBytes); len(b) == witnessBytes {
		w.Node = ring.NodeID(binary.BigEndian.Uint32(b))
		w.Version.Instance, w.Version.Changes = binary.BigEndian.Uint64(b[4:]), binary.BigEndian.Uint64(b[12:])
	}
	return w
}
