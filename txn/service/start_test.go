package service_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

func TestTransactionWaitsForANodeThatStarts(t *testing.T) {
	for name, c := range map[string]struct {
		identifiedAfter, timeout, takes time.Duration
		want                            error
	}{
		"quick start":   {300 * time.Millisecond, 10 * time.Second, 300 * time.Millisecond, nil},
		"slow start":    {3 * time.Second, 10 * time.Second, 2 * time.Second, txn.ErrUnavailable},
		"short timeout": {3 * time.Second, time.Second, 500 * time.Millisecond, txn.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, began := newGroups(t), time.Now()
				s := service.New(service.Config{Groups: g, Identify: func(context.Context, uint32) (service.Identity, error) {
					time.Sleep(c.identifiedAfter)
					return service.Identity{Node: 1, Incarnation: 1, ClusterID: clusterID, Ring: g.ring}, nil
				}})
				defer s.Close()
				_, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put("k", "v")}, Timeout: c.timeout})
				if took := time.Since(began); !errors.Is(err, c.want) || took.Round(100*time.Millisecond) != c.takes {
					t.Errorf("%v after %v, want %v after %v", err, took, c.want, c.takes)
				}
			})
		})
	}
}
