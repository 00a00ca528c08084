package offline_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The only node that is left has the vote for the first attempt of a transaction in partition 1. Its partition 0 has gone on.
func TestVoteBesideAReplicaThatHasGoneOn(t *testing.T) {
	const inPart, leftOut = "is partially applied: in partition 0, but not in partition 1", "was left out"
	for name, c := range map[string]struct {
		attempt           command.Attempt // the last one that partition 0 has voted for
		committed, forgot bool
		fails             bool // the vote of partition 1 excludes the commit
		keys              int
		want              string
	}{
		"it has committed and forgotten":    {1, true, true, false, 2, ""},
		"it has voted for a second attempt": {2, false, false, false, 0, leftOut},
		"it has committed a second attempt": {2, true, false, false, 1, inPart},
		"it has forgotten a second attempt": {2, true, true, true, 2, "may be partially applied: partition 1 cannot commit it"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			x := &transfer{id: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, groups: w.groups[:2]}
			for i, g := range x.groups {
				attempt := []command.Attempt{c.attempt, 1}[i]
				op := command.TxnOp{Kind: command.OpPut, Key: []byte(w.newKey(g)), Value: []byte("v")}
				if g.deposed = -1; i == 1 && c.fails {
					g.propose(&command.Command{Kind: command.KindPut, Key: op.Key, Value: []byte("no number")})
					op = command.TxnOp{Kind: command.OpAdd, Key: op.Key, By: 1}
				}
				g.propose(w.about(x, command.KindPrepare, func(m *command.Txn) {
					m.Attempt, m.Prepare = attempt, &command.Prepare{
						Protocol: command.Auto, Participants: []ring.PartitionID{0, 1}, Partitions: partitions, StartTS: 1,
						Then: []command.TxnOp{op},
					}
				}))
			}
			ahead := x.groups[0]
			if c.committed {
				ahead.propose(w.about(x, command.KindCommit, func(m *command.Txn) { m.Attempt, m.Decision = c.attempt, command.DecideThen }))
			}
			if c.forgot {
				ahead.propose(&command.Command{Kind: command.KindWatermark, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1}, Watermark: 2}})
			}
			ahead.has[0], x.groups[1].has[0] = len(ahead.entries), len(x.groups[1].entries)
			found := []*offline.Node{w.stopped(0)}
			report, got := salvaged(t, found...)
			text := report.Text(found, time.Now())
			if len(got) != c.keys || !strings.Contains(text, c.want) || c.want == "" && strings.Contains(text, "Transaction") {
				t.Errorf("%d keys, want %d and %q:\n%s", len(got), c.keys, c.want, text)
			}
		})
	}
}
