package cluster_test

import (
	"log/slog"
	"testing"

	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
)

func init() { //nolint:gochecknoinits // the tests of package cluster have the TestMain
	cluster.StartTxns = func(t *testing.T, n *cluster.Node) {
		t.Cleanup(wholenode.StartTxns(n, slog.New(slog.DiscardHandler)).Close)
	}
}
