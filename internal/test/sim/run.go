package sim

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
)

// Report is the result of a run.
type Report struct {
	Seed  uint64
	Trace uint64 // hash of all traced events in order
	Stats Stats
	// Err is nil if all checks passed.
	Err error
}

// Run simulates one cluster and checks it. Until it returns, it replaces crypto/rand.Reader, from which raft draws its election
// timeouts. So runs in one process must not overlap, and nothing else may use crypto/rand meanwhile.
func Run(cfg Config) (rep Report) {
	w := newWorld(cfg)
	defer seedCryptoRand(cfg.Seed)()
	w.simulate()
	w.stats.Events, w.stats.Virtual = w.eventCount, w.now
	rep = Report{Seed: cfg.Seed, Trace: w.trace, Stats: w.stats}
	if w.violation != nil {
		rep.Err = fmt.Errorf("seed %d, at %v: %w", cfg.Seed, w.now, w.violation)
	}
	return rep
}

// seedCryptoRand makes crypto/rand deterministic. The returned function restores it.
func seedCryptoRand(seed uint64) (restore func()) {
	old := rand.Reader
	var key [32]byte
	for i := range 8 {
		key[i] = byte(seed >> (8 * i))
	}
	rand.Reader = mathrand.NewChaCha8(key)
	return func() { rand.Reader = old }
}

// simulate runs all phases: bootstrap, faults, settling, checks.
func (w *world) simulate() {
	defer w.killProcesses()
	w.bootstrap()
	switch {
	case w.cfg.Restore && w.cfg.Standby:
		w.startStandby(w.startAllClients)
	case w.cfg.Restore:
		w.startRestore(w.startAllClients)
	default:
		w.startAllClients()
	}
	w.startFaults()
	w.startReplicaChecks()
	w.watchTerms()
	w.runUntil(w.cfg.FaultTime)
	if w.violation == nil {
		w.endFaults()
	}
	if w.violation == nil && w.cfg.Ranges {
		w.pauseLeaderOfRange()
		w.ranges.checkProgress()
	}
	if w.violation == nil {
		w.checkAll()
	}
}

// killProcesses ends the goroutines of all processes.
func (w *world) killProcesses() {
	for _, s := range w.schedulers {
		s.kill()
	}
}

func (w *world) startAllClients() {
	w.clientsStarted = true
	w.startClients()
	w.startTxnClients()
	w.startLockClients()
	w.startBackups()
	if w.cfg.Ranges {
		w.startRangeClients(func() bool { return w.clientsStopped })
	}
	if w.cfg.Journals {
		w.startJournalClients()
	}
	if w.cfg.Suspensions {
		w.suspender.suspendLater()
	}
}

func (w *world) logger(n *node) *slog.Logger {
	if w.cfg.Log == nil {
		return slog.New(violationLogger{w: w})
	}
	opts := &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Duration("at", w.now)
		}
		return a
	}}
	return slog.New(violationLogger{w, slog.NewTextHandler(w.cfg.Log, opts)}).With("node", n.name)
}
