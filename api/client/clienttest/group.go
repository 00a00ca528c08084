package clienttest

import (
	"context"

	"github.com/ringkv/ringkv/api"
)

// ReportGroup notes only that a consumer group exists: this cluster is always healthy.
func (s *store) ReportGroup(_ context.Context, positions string, _ api.GroupReport) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups[positions] = true
	return nil
}

// ForgetGroup undoes ReportGroup.
func (s *store) ForgetGroup(_ context.Context, positions string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.groups[positions] {
		return api.ErrNotFound
	}
	delete(s.groups, positions)
	return nil
}
