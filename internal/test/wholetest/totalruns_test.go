//go:build unix

package wholetest

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// withUpgrade stands among the actions of -only for a run that begins at feature.Oldest. It changes no draw of the faults.
const withUpgrade = "upgrade"

// upgradeBesideClients raises the level after the clients have written for a while. So the indexes of totals have misfits in the old
// encoding, and totals meet their conversion.
func (w *world) upgradeBesideClients() {
	w.pass(8 * w.shape.pause)
	w.raiseLevel()
	w.add("runs that have raised their level", 1)
	w.load.Raise(feature.Newest)
}

func (w *world) raiseLevel() {
	w.event("the feature level rises")
	w.foundingLevel = 0
	err := w.await(func() error {
		if err := w.nodes[0].admin.FinishUpgrade(w.within(patience)); err != nil {
			return err
		}
		return w.checkLevel(feature.Newest)
	})
	if err != nil {
		w.fail("the level does not rise: %v", err)
	}
}

func (w *world) checkLevel(want feature.Level) error {
	for _, n := range w.filter((*node).running) {
		if level := n.process.node.Load().Level(); level != want {
			return fmt.Errorf("%v is at level %d, want %d", n, level, want)
		}
	}
	return nil
}

// checkTotals requires that a fixed run has judged totals of each kind. A history without answers passes every check.
func checkTotals(t *testing.T, s shape, total counts) {
	t.Helper()
	for _, name := range workload.TotalsCounts(s.indexes) {
		if total[name] == 0 {
			t.Errorf("the run has no %q", name)
		}
	}
}
