package worker_test

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// Entries that the transport dropped are sent again after the member's next heartbeat response, without a probe.
func TestDroppedEntriesAreSentAgain(t *testing.T) {
	m := newLeader(t)
	m.follow(21)
	m.dropMessages = true
	m.ask(put(0, keyIn(0, "x"), "22"))
	m.settle()
	m.dropMessages, m.sent = false, nil
	m.worker.Deliver(0, message(raftpb.MsgHeartbeatResp, other, 5))
	m.settle()
	for _, msg := range m.sent {
		if msg.GetType() == raftpb.MsgApp && msg.GetTo() == uint64(other) {
			if e := msg.GetEntries(); len(e) == 0 || e[0].GetIndex() != 22 {
				t.Errorf("sent %d entries behind %d, want entry 22", len(e), msg.GetIndex())
			}
			return
		}
	}
	t.Error("nothing was sent")
}
