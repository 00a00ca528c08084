package clienttest

import (
	"context"

	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/ring"
)

// Total implements server.Store.
func (s *store) Total(_ context.Context, req totaling.Request) (*totals.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.Index != nil && s.indexes.WithID(req.Index.ID) == nil {
		return nil, fieldindex.ErrNotFound
	}
	v := s.engine.View()
	defer v.Close()
	return totaling.Scan(req, totaling.Source{View: v, Partitions: []ring.PartitionID{only}})
}
