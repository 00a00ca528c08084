package sim

import (
	"fmt"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Actor is the node that executes a step of a transaction.
type Actor uint8

// The actors.
const (
	Coordinator Actor = iota + 1
	Leader            // of a participant's group
)

// Step is a step of a transaction. A node may lose power before or after it.
type Step uint8

// The steps. Before StepApply the log's fsync is done; after it comes StepReply of the leader.
const (
	StepSend    Step = iota + 1 // the coordinator sends a command
	StepReply                   // the coordinator receives a reply, or the leader sends it
	StepAnswer                  // the coordinator answers its client
	StepPropose                 // the leader proposes a command
	StepSync                    // the leader syncs the log with the command
	StepApply                   // the leader's engine commits the result of the command
)

// Point is a point in the execution of a transaction.
type Point struct {
	Actor Actor
	Kind  command.Kind     // 0 for StepAnswer
	Group ring.PartitionID // that the command is sent to
	Step  Step
	After bool
}

func (p Point) String() string {
	actor := [...]string{"?", "coordinator", "leader"}[p.Actor]
	step := [...]string{"?", "send", "reply", "answer", "propose", "sync", "apply"}[p.Step]
	when := "before"
	if p.After {
		when = "after"
	}
	if p.Step == StepAnswer {
		return fmt.Sprintf("%s %s %s", actor, when, step)
	}
	return fmt.Sprintf("%s %s %s %s P%d", actor, when, step, kindName(p.Kind), p.Group)
}

func kindName(k command.Kind) string {
	names := map[command.Kind]string{
		command.KindPrepare: "prepare", command.KindSingle: "single", command.KindDecide: "decide",
		command.KindPropose: "pre-commit", command.KindCommit: "commit", command.KindAbort: "abort",
	}
	if s := names[k]; s != "" {
		return s
	}
	return fmt.Sprintf("kind %d", k)
}

// probe is called when a node reaches a point, where it may lose power.
func (w *world) probe(n *node, p Point) {
	if w.onProbe != nil {
		w.onProbe(n, p)
	}
}
