package totaling

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/ring"
)

// partRequest asks a leader for its part of a total. It travels as JSON.
type partRequest struct {
	Spec       totals.Spec
	Start, End []byte
	Except     [][]byte               `json:",omitempty"`
	Index      *fieldindex.Definition `json:",omitempty"`
	IndexID    fieldindex.ID          `json:",omitempty"`
	Query      fieldindex.Query       `json:",omitzero"`

	View       uint64
	Partitions []ring.PartitionID
	Within     time.Duration // the time for its turn and its scan
}

func newPartRequest(req *Request, view uint64, partitions []ring.PartitionID, within time.Duration) partRequest {
	part := partRequest{Spec: req.Plan.Spec, Start: req.Start, End: req.End, Except: req.Except, Query: req.Query}
	part.View, part.Partitions, part.Within = view, partitions, within
	if req.Index != nil {
		part.Index, part.IndexID = &req.Index.Definition, req.Index.ID
	}
	return part
}

func (p *partRequest) request() (req Request, err error) {
	req = Request{Start: p.Start, End: p.End, Except: p.Except, Query: p.Query}
	req.Plan, err = totals.NewPlan(p.Spec)
	if err == nil && p.Index != nil {
		req.Index, err = fieldindex.New(p.IndexID, *p.Index)
	}
	return req, err
}

// partResponse travels as a byte for its ending, and then the table.
type partResponse struct {
	ending int    // an index into endings
	table  []byte // encoded; empty after a failure
}

var errPartTimedOut = errors.New("the part has timed out")

// endings are the ways in which a part can end, beside the errors of package router. Their order is part of the wire format: append only.
func endings() []error {
	return []error{nil, errPartTimedOut, errRepeat, errNoTurn, totals.ErrTooManyGroups, totals.ErrTooLarge}
}

// timedOut reports whether the table has only the records that were scanned in time.
func (r partResponse) timedOut() bool { return errors.Is(endings()[r.ending], errPartTimedOut) }

func (r partResponse) failure() error {
	if r.timedOut() {
		return nil
	}
	return endings()[r.ending]
}

func encodePartResponse(r partResponse) []byte { return append([]byte{byte(r.ending)}, r.table...) }

func decodePartResponse(b []byte) (partResponse, error) {
	if len(b) == 0 || int(b[0]) >= len(endings()) {
		return partResponse{}, router.ErrMalformed
	}
	return partResponse{int(b[0]), b[1:]}, nil
}
