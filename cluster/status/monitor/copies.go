package monitor

import (
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// copiesOf returns the copies of replicas that are under way, whatever their cause: a move, a long absence or a repair.
func copiesOf(answers []answer) (copies []health.Copy) {
	paced := pacedPartitions(answers)
	for i := range answers {
		for _, g := range answers[i].groups() {
			copies = append(copies, copiesOfLeader(&g, answers)...)
		}
	}
	for i := range answers {
		if answers[i].report == nil {
			continue
		}
		for _, c := range answers[i].report.Copies {
			phase := health.Receiving
			if c.Installing {
				phase = health.Installing
			}
			copies = append(copies, health.Copy{
				Partition: int(c.Partition), Node: i, Phase: phase, Done: c.Bytes, Total: c.Total, SecondsLeft: secondsLeftOf(&c), Paced: paced[c.Partition],
			})
		}
	}
	return copies
}

// pacedPartitions returns the partitions whose writes wait for a copy, or have lately.
func pacedPartitions(answers []answer) map[ring.PartitionID]bool {
	paced := make(map[ring.PartitionID]bool)
	for i := range answers {
		for _, g := range answers[i].groups() {
			if g.Paced {
				paced[g.Partition] = true
			}
		}
	}
	return paced
}

// copiesOfLeader returns the copies that only a leader tells of. A slow link may keep the member itself from answering in time.
func copiesOfLeader(g *worker.GroupMembers, answers []answer) (copies []health.Copy) {
	add := func(id ring.NodeID, phase health.CopyPhase) {
		node := indexOf(answers, id)
		if node >= 0 && answers[node].alive && (phase == health.Replaying || answers[node].report == nil) {
			copies = append(copies, health.Copy{Partition: int(g.Partition), Node: node, Phase: phase, Total: int64(g.Bytes), Paced: g.Paced})
		}
	}
	for _, id := range g.Replaying {
		add(id, health.Replaying)
	}
	for _, id := range g.Receiving {
		add(id, health.Unreported)
	}
	return copies
}

// leastInstallRate is in bytes a second. --copy-bytes-per-second limits only the receiving.
const leastInstallRate = 32 << 20

// secondsLeftOf returns the time until a copy is installed, 0 if it is not known. It assumes that installing is at least as fast as
// receiving.
func secondsLeftOf(c *transfer.Copy) float64 {
	if c.Bytes == 0 || c.Total == 0 || c.Millis == 0 {
		return 0
	}
	rate := float64(c.Bytes) * 1000 / float64(c.Millis)
	left := float64(c.Total-c.Bytes) / rate
	if !c.Installing {
		left += float64(c.Total) / max(rate, leastInstallRate)
	}
	return left
}
