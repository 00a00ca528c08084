package health

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// This file finds partitions that would keep their majority without some node or zone, but no voter that can answer queries. A leader
// answers the queries of all indexes, so a replica counts only if it has every index that has been ready.

// neededIndex is an index that has been ready, and that some node may lack.
type neededIndex struct {
	*fieldindex.Status
	asks func(ring.PartitionID) bool // reports whether its queries ask a partition
}

// neededIndexes leaves out the indexes with some names. It returns none if the cluster has too few replicas to survive a stop anyway.
func (f *Facts) neededIndexes(except ...string) (needed []neededIndex) {
	for i := range f.Indexes {
		x := &f.Indexes[i]
		if f.Replicas > 2 && x.HasBeenReady && len(x.Building)+len(x.Unconfirmed) > 0 && !slices.Contains(except, x.Name) {
			needed = append(needed, neededIndex{x, ring.WithPrefix(x.Prefix, len(f.Partitions))})
		}
	}
	return needed
}

// lacks reports whether a node's replica of a partition is not known to have an index. checkNodes reports a node that does not answer at all.
func (f *Facts) lacks(node, partition int, x neededIndex) bool {
	n := &f.Nodes[node]
	return x.asks(ring.PartitionID(partition)) && (x.Building[n.Name].Lacks(partition) || n.Answers && slices.Contains(x.Unconfirmed, n.Name))
}

// splitCopies divides the copies of a partition into those that have all of the indexes, and the others. Outgoing voters are about to
// lose their replicas, so they do not count.
func (f *Facts) splitCopies(partition int, needed []neededIndex) (indexed, lacking []int) {
	p := &f.Partitions[partition]
	for _, node := range p.Voters {
		switch {
		case !f.isCopy(p, node):
		case slices.ContainsFunc(needed, func(x neededIndex) bool { return f.lacks(node, partition, x) }):
			lacking = append(lacking, node)
		default:
			indexed = append(indexed, node)
		}
	}
	return indexed, lacking
}

// failTogether reports whether the loss of one node could take all of these nodes. So could that of one zone, if zones are protected.
func (f *Facts) failTogether(nodes []int, protectsZones bool) bool {
	if len(nodes) <= 1 {
		return true
	}
	zone := f.Nodes[nodes[0]].Zone
	return protectsZones && zone != "" && !slices.ContainsFunc(nodes, func(i int) bool { return f.Nodes[i].Zone != zone })
}

// indexRisk is the partitions whose queries depend on one node or zone.
type indexRisk struct {
	indexTrouble       // the indexes that their other copies lack, and the nodes of those
	partitions   int   // their number
	vital        []int // the nodes of their indexed copies
}

// findIndexRisk leaves out the partitions that need all their copies anyway, since other rules report them.
func (f *Facts) findIndexRisk(needed []neededIndex) (r indexRisk) {
	if len(needed) == 0 {
		return r
	}
	protectsZones := f.layout().Protects(f.Replicas)
	for i := range f.Partitions {
		indexed, lacking := f.splitCopies(i, needed)
		if len(lacking) == 0 || f.spareCopies(&f.Partitions[i]) < 1 || !f.failTogether(indexed, protectsZones) {
			continue
		}
		r.partitions++
		r.vital = append(r.vital, indexed...)
		for _, x := range needed {
			for _, node := range lacking {
				if f.lacks(node, i, x) {
					r.add(x.Name, node, x.Building[f.Nodes[node].Name], 0)
				}
			}
		}
	}
	slices.Sort(r.names)
	slices.Sort(r.vital)
	r.vital = slices.Compact(r.vital)
	return r
}

// queriesNeed reports whether the drain of a node would make queries depend on one node or zone. The replicas that take the place of its
// own ones vote before they are indexed.
func (f *Facts) queriesNeed(node int) bool {
	needed, protectsZones := f.neededIndexes(), f.layout().Protects(f.Replicas)
	for i := range f.Partitions {
		indexed, lacking := f.splitCopies(i, needed)
		if at := slices.Index(indexed, node); at >= 0 && len(lacking) > 0 && f.failTogether(slices.Delete(indexed, at, at+1), protectsZones) {
			return true
		}
	}
	return false
}

func indexAtRisk(f *Facts, r *indexRisk) Problem {
	lacking := r.nodeNames(f)
	effect := "Queries get 503 index_building until a replica has the entries."
	if len(r.vital) > 0 {
		effect = fmt.Sprintf("Without %s, queries would get 503 index_building.", list(f.names(r.vital), "and"))
	}
	return Problem{
		Code: "index_at_risk", State: Warning,
		Summary: fmt.Sprintf("%d of %s %s too few replicas with the %s %s.", r.partitions, count(len(f.Partitions), "partition"),
			have(r.partitions), either(len(r.names) == 1, "index", "indexes"), list(r.names, "and")),
		Effect: join(fmt.Sprintf("%s %s not reported complete entries.", list(lacking, "and"), have(len(lacking))), effect, "No record is affected."),
		Steps:  append([]Step{{Text: "Don't stop a node until this problem clears."}}, r.steps(f)...),
	}
}
