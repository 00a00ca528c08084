package sim

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// A reply to an attempt that has timed out is ignored, even before the next attempt starts: the node may have taken back what it
// granted.
func TestLateAnswersAreDiscarded(t *testing.T) {
	w := newWorld(Config{Seed: 1, LockClients: 1})
	defer seedCryptoRand(1)()
	defer w.killProcesses()
	w.bootstrap()
	w.runUntil(time.Second)
	var received []reply
	r := &request{
		kind: lockCommand, group: 0, lock: w.locks.all[0], deadline: w.now + time.Second,
		done: func(rep reply) { received = append(received, rep) },
	}
	w.send(w.nodes[0], r)
	serial := r.serial
	r.attemptTimedOut(serial)
	granted := command.Result{Lease: &command.LeaseReply{Kind: command.LeaseGranted}}
	r.receiveReply(w.nodes[0].id, serial, nil, reply{outcome: answered, result: granted})
	if len(received) > 0 {
		t.Fatalf("received %+v", received)
	}
}
