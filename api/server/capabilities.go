package server

import (
	"context"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/txn/service"
)

// metricSource is a part that declares its own metrics.
type metricSource interface {
	Metrics(ctx context.Context) []metric.Sample
}

// budgeted is a Store whose memory budget the server shares.
type budgeted interface{ Memory() *budget.Budget }

// trafficSource is a Store that tells operators who its busiest clients are.
type trafficSource interface{ Traffic() *traffic.Board }

// capabilities has the optional interfaces of a Server's parts. A field is nil if its part is absent or lacks the methods.
type capabilities struct {
	// Of the Store.
	node         *node // nil for a Store that wraps a node: its methods must see every operation
	budget       budgeted
	traffic      trafficSource
	member       member
	losses       lossStore
	replicas     replicaSetter
	regrouper    regrouper
	peers        portPeers
	groups       groupStore
	indexes      indexStore
	vacuums      vacuumStore
	storeMetrics metricSource

	// Of the Transactor.
	reader     itemReader
	reserver   itemReserver
	txnMetrics metricSource

	// Of Backups, Watches and Tokens.
	archives        archiveStore
	archiveProblems archiveProblemStore
	archiveTargets  archiveTargetStore
	standbys        standbyStore
	suspender       suspender
	opener          WatchOpener
	tokens          replicatedTokens
	limiter         tokenLimiter
}

// findCapabilities has all type assertions on the parts of s. Each needs a check at compile time below.
func (s *Server) findCapabilities() capabilities {
	var c capabilities
	if n, ok := s.store.(node); ok {
		c.node = &n
	}
	c.budget, _ = s.store.(budgeted)
	c.traffic, _ = s.store.(trafficSource)
	c.member, _ = s.store.(member)
	c.losses, _ = s.store.(lossStore)
	c.replicas, _ = s.store.(replicaSetter)
	c.regrouper, _ = s.store.(regrouper)
	c.peers, _ = s.store.(portPeers)
	c.groups, _ = s.store.(groupStore)
	c.indexes, _ = s.store.(indexStore)
	c.vacuums, _ = s.store.(vacuumStore)
	c.storeMetrics, _ = s.store.(metricSource)
	c.reader, _ = s.txns.(itemReader)
	c.reserver, _ = s.txns.(itemReserver)
	c.txnMetrics, _ = s.txns.(metricSource)
	c.archives, _ = s.backups.(archiveStore)
	c.archiveProblems, _ = s.backups.(archiveProblemStore)
	c.archiveTargets, _ = s.backups.(archiveTargetStore)
	c.standbys, _ = s.backups.(standbyStore)
	c.suspender, _ = s.backups.(suspender)
	c.opener, _ = s.watches.(WatchOpener)
	c.tokens, _ = s.access.tokens.stored.(replicatedTokens)
	c.limiter, _ = s.access.tokens.stored.(tokenLimiter)
	return c
}

// A real node has all capabilities. A changed signature must break the build, not switch one off.
var (
	_ budgeted            = node{}
	_ trafficSource       = node{}
	_ member              = node{}
	_ lossStore           = node{}
	_ replicaSetter       = node{}
	_ regrouper           = node{}
	_ portPeers           = node{}
	_ groupStore          = node{}
	_ indexStore          = node{}
	_ vacuumStore         = node{}
	_ metricSource        = node{}
	_ itemReader          = (*service.Service)(nil)
	_ itemReserver        = (*service.Service)(nil)
	_ metricSource        = (*service.Service)(nil)
	_ archiveStore        = node{}
	_ archiveProblemStore = node{}
	_ archiveTargetStore  = node{}
	_ standbyStore        = node{}
	_ suspender           = node{}
	_ WatchOpener         = node{}
	_ replicatedTokens    = node{}
	_ tokenLimiter        = node{}
)
