package offline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// Text says for operators where the data come from, and what may be missing. nodes are those that Salvage got.
func (r *Report) Text(nodes []*Node, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Cluster %s:\n", r.Cluster)
	for _, n := range nodes {
		fmt.Fprintf(&b, "- %s\n", sourceLine(r, n, now))
	}
	missing, doubtful := append(r.losses(nodes), r.lastWrites()...), r.doubtful()
	if len(missing) == 0 {
		b.WriteString("Nothing is missing.\n")
	}
	intact := len(r.Missing)+len(r.Damaged) == 0 && !slices.ContainsFunc(nodes, func(n *Node) bool {
		return cmp.Or(n.engineDamage, n.logCorrected) != nil || n.metaCorrected
	})
	if intact && !slices.ContainsFunc(r.Taken, func(t Taken) bool { return !t.Whole || t.Node.IdentityDamage != nil }) {
		b.WriteString("A majority of the replicas of every partition was found, so the nodes can also be started again.\n")
	}
	for _, part := range []struct {
		title string
		lines []string
	}{
		{"What may be missing:", missing},
		{"What is there, although no client may have been told that it succeeded:", doubtful},
		{"What was read with one bit corrected by its checksum:", r.guesses(nodes)},
	} {
		if len(part.lines) > 0 {
			fmt.Fprintf(&b, "%s\n- %s\n", part.title, strings.Join(part.lines, "\n- "))
		}
	}
	return b.String()
}

func sourceLine(r *Report, n *Node, now time.Time) string {
	from := taken(r, func(t *Taken) bool { return t.Node == n })
	var uses []string
	if len(from) > 0 {
		uses = append(uses, partitions(from))
	}
	if patched := r.patched[n]; len(patched) > 0 {
		uses = append(uses, "what other replicas lack of "+partitions(patched))
	}
	text := cmp.Or(strings.Join(uses, "; "), "not needed, because the others have the same or more")
	if damage := cmp.Or(n.engineDamage, n.tableDamage); damage != nil {
		text += fmt.Sprintf(" (%v)", damage)
	}
	return fmt.Sprintf("%s, last written %s (%v ago): %s", n.Name, n.LastWrite.Format(time.DateTime), now.Sub(n.LastWrite).Round(time.Second), text)
}

// FoundLoss reports whether the directories show that the backup lacks something. The last writes of the lost nodes do not count, because
// nothing shows whether there were any. nodes are those that Salvage got.
func (r *Report) FoundLoss(nodes []*Node) bool { return len(r.losses(nodes)) > 0 }

// lastWrites returns a line if the directories have no majority of some partition's replicas.
func (r *Report) lastWrites() []string {
	p := taken(r, func(t *Taken) bool { return !t.Whole })
	if len(p) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Writes that only lost nodes had, in %s: usually the most recent ones. "+
		"If a node stopped long before the others, all later ones.", partitions(p))}
}

// losses returns a line for each sign that the backup lacks something.
func (r *Report) losses(nodes []*Node) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if lost := slices.DeleteFunc(slices.Clone(r.Missing), isMeta); len(lost) > 0 {
		add("ALL KEYS of %s, of which no directory has a replica. The cluster has %d partitions.", partitions(lost), r.Partitions)
	}
	lines = append(lines, r.doubtLines()...)
	if r.tokens > 0 {
		add("%d access tokens were left out, because the record of their revocation may be lost. Create them again.", r.tokens)
	}
	if r.indexesInDoubt {
		add(`Indexes: their newest definitions may be lost. After the restore, check "ringkv index list".`)
	}
	if slices.ContainsFunc(r.Missing, isMeta) {
		add("Access tokens, and perhaps partitions: no directory has the metadata of the cluster.")
	}
	for _, n := range nodes {
		if n.LogDamage != nil {
			add("The newest writes of %s: %v.", n.Name, n.LogDamage)
		}
	}
	for i := range r.Damaged {
		d := &r.Damaged[i]
		if errors.As(d.Err, new(stateError)) {
			continue
		}
		add("What only the replica of %s on %s had, which cannot be read: %v.", partitions([]ring.PartitionID{d.Partition}), d.Node.Name, d.Err)
	}
	if p := taken(r, func(t *Taken) bool { return t.Restoring }); len(p) > 0 {
		add("Keys of %s: a backup was being restored, or the cluster was a standby. Restore that backup or its archive instead. "+
			"If that is lost, use this file, but check its data: keys may be missing, and transactions may be torn.", partitions(p))
	}
	for i := range r.Txns {
		switch t := &r.Txns[i]; {
		case len(t.Written) == 0:
			add("Transaction %s was left out, because it is not known whether it committed.%s", t.ID, t.keys())
		case len(t.Lacking) > 0:
			add("Transaction %s is partially applied: in %s, but not in %s.%s", t.ID, partitions(t.Written), partitions(t.Lacking), t.keys())
		}
	}
	lines = append(lines, r.unfinished...)
	if r.NoResponse > 0 {
		add("Answers for %d idempotency keys: if a client retries such a request, it is executed again.", r.NoResponse)
	}
	return lines
}

// doubtful returns a line for everything that the backup has, and that may never have been committed.
func (r *Report) doubtful() (lines []string) {
	for i := range r.Txns {
		if t := &r.Txns[i]; len(t.Written) > 0 && len(t.Lacking) == 0 {
			lines = append(lines, fmt.Sprintf("Transaction %s.%s", t.ID, t.keys()))
		}
	}
	entries := 0
	for i := range r.Taken {
		entries += r.Taken[i].Uncertain
	}
	if entries > 0 {
		lines = append(lines, fmt.Sprintf("The last %d entries of the raft logs.", entries))
	}
	return lines
}

func (t *Txn) keys() string {
	if len(t.Keys) == 0 {
		return ""
	}
	return fmt.Sprintf(" It writes %q.", t.Keys)
}

func isMeta(p ring.PartitionID) bool { return p == ring.MetaPartition }

// taken returns the partitions with keys that is selects.
func taken(r *Report, is func(t *Taken) bool) (ids []ring.PartitionID) {
	for i := range r.Taken {
		if t := &r.Taken[i]; is(t) && !isMeta(t.Partition) {
			ids = append(ids, t.Partition)
		}
	}
	return ids
}

// partitions names partitions, which are in ascending order.
func partitions(ids []ring.PartitionID) string {
	if len(ids) == 0 {
		return "no partition"
	}
	if last := len(ids) - 1; isMeta(ids[last]) {
		if last == 0 {
			return "the metadata"
		}
		return partitions(ids[:last]) + " and the metadata"
	}
	if len(ids) == 1 {
		return fmt.Sprintf("partition %d", ids[0])
	}
	var runs []string
	for i := 0; i < len(ids); {
		end := i
		for end+1 < len(ids) && ids[end+1] == ids[end]+1 {
			end++
		}
		switch end - i {
		case 0:
			runs = append(runs, fmt.Sprint(ids[i]))
		case 1:
			runs = append(runs, fmt.Sprint(ids[i]), fmt.Sprint(ids[end]))
		default:
			runs = append(runs, fmt.Sprintf("%d to %d", ids[i], ids[end]))
		}
		i = end + 1
	}
	return "partitions " + strings.Join(runs, ", ")
}
