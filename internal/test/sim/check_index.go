package sim

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/storage"
)

// rebuildEvery is how many starts of a node pass between two builds of its key index, which then run beside the faults.
const rebuildEvery = 3

// checkIndex reports a violation if the node's key index claims to be complete and does not match its items.
func (n *node) checkIndex() (complete bool) {
	v := n.engine.View()
	defer v.Close()
	var from []byte
	for more := true; more; more = from != nil {
		var err error
		if from, err = storage.VerifyIndex(v, from); errors.Is(err, storage.ErrBadIndex) {
			n.w.violate("node %s: %w", n.name, err)
		}
	}
	return storage.IndexComplete(v)
}

// indexesUnsettled returns nil if each node has a complete key index.
func (w *world) indexesUnsettled() error {
	for _, n := range w.runningNodes() {
		if !n.checkIndex() {
			return fmt.Errorf("the key index of node %s is incomplete", n.name)
		}
	}
	return nil
}
