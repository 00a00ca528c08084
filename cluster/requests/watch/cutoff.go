package watch

import (
	"time"

	"github.com/ringkv/ringkv/ring"
)

// cutOffLimit is how long a node may be cut off before its watchers are closed. Elections take less.
const cutOffLimit = 5 * time.Second

// allPartitions stands for the need of a watcher that is not narrow. Nobody watches the partition with this number.
const allPartitions = ring.MetaPartition

// need returns the one partition that a scope reads, or allPartitions.
func (s *scope) need() ring.PartitionID {
	if s.narrow {
		return s.first
	}
	return allPartitions
}

// checkCutOff returns an error once the node has been cut off from what a watcher needs for cutOffLimit. The caller holds mu.
func (h *Hub) checkCutOff(need ring.PartitionID) error {
	var err error
	if need == allPartitions {
		err = h.cluster.CutOff()
	} else {
		err = h.cluster.CutOffFrom(need)
	}
	switch since, known := h.cutOffSince[need]; {
	case err == nil:
		delete(h.cutOffSince, need)
	case !known:
		h.cutOffSince[need] = time.Now()
	case time.Since(since) >= cutOffLimit:
		return err
	}
	return nil
}

// closeCutOff closes the watchers whose partitions the node is cut off from. The caller holds the hub's mutex.
func (f *feed) closeCutOff() {
	checked := make(map[ring.PartitionID]error)
	var closed int
	var why error
	for w := range f.watchers {
		err, ok := checked[w.need()]
		if !ok {
			err = f.hub.checkCutOff(w.need())
			checked[w.need()] = err
		}
		if err != nil && w.closeErr() == nil {
			w.closeWith(ErrClosed)
			closed, why = closed+1, err
		}
	}
	if closed > 0 {
		f.hub.cfg.Logger.Warn("watchers closed: this node is cut off from the cluster", "watchers", closed, "err", why)
	}
}
