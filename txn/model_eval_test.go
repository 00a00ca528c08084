package txn_test

import (
	"maps"

	"github.com/ringkv/ringkv/storage/command"
)

// locksOf returns for each key whether the lock is exclusive.
func locksOf(p *command.Prepare) map[string]bool {
	locks := map[string]bool{}
	for i := range p.If {
		locks[keyOf(p.If[i].Key, p.If[i].Range)] = false
	}
	for _, ops := range [][]command.TxnOp{p.Then, p.Else} {
		for i := range ops {
			key := keyOf(ops[i].Key, ops[i].Range)
			locks[key] = locks[key] || ops[i].Kind == command.OpPut
		}
	}
	return locks
}

func writes(p *command.Prepare) bool {
	for _, x := range locksOf(p) {
		if x {
			return true
		}
	}
	return false
}

// decide is a second implementation of txn.Decide.
func decide(votes []*command.Vote) command.Decision {
	hold, thenFails, elseFails, hasElse := true, false, false, false
	for _, v := range votes {
		for _, s := range v.If {
			hold = hold && s.Holds
		}
		thenFails = thenFails || v.Then.Failed != nil
		elseFails = elseFails || v.Else.Failed != nil
		hasElse = hasElse || v.HasElse
	}
	switch {
	case hold && !thenFails:
		return command.DecideThen
	case !hold && hasElse && !elseFails:
		return command.DecideElse
	}
	return command.DecideNothing
}

// decideLast is the decision of a last agent. The votes of the others are replaced by one that says the same.
func decideLast(own *command.Vote, o command.OtherVotes) command.Decision {
	others := &command.Vote{If: []command.ConditionResult{{Holds: o&command.OthersHold != 0}}}
	if o&command.OthersThen == 0 {
		others.Then.Failed = &command.FailedOp{}
	}
	if o&command.OthersElse == 0 {
		others.Else.Failed = &command.FailedOp{}
	}
	return decide([]*command.Vote{own, others})
}

// evaluate returns the vote. It supports version conditions, counts with max 0, get, list and put.
func (g *modelGroup) evaluate(p *command.Prepare) *command.Vote {
	v := &command.Vote{HasElse: p.HasElse, HasIdempotencyKey: p.IdempotencyKey != nil}
	for _, c := range p.If {
		version := g.items[keyOf(c.Key, c.Range)].version
		if c.Range != nil {
			version = min(version, 1) // the count
		}
		v.If = append(v.If, command.ConditionResult{Index: c.Index, Holds: version == c.Want, Version: version})
	}
	v.Then.Results = g.results(p.Then)
	if p.HasElse {
		v.Else.Results = g.results(p.Else)
	}
	return v
}

func (g *modelGroup) results(ops []command.TxnOp) []command.OpResult {
	var results []command.OpResult
	overlay := maps.Clone(g.items)
	for _, op := range ops {
		r := command.OpResult{Index: op.Index, Kind: op.Kind}
		switch op.Kind {
		case command.OpPut:
			overlay[string(op.Key)] = modelItem{value: string(op.Value)}
			r.Exists = true
		case command.OpList:
			key := keyOf(op.Key, op.Range)
			if it, exists := overlay[key]; exists {
				r.Items = []command.ListedItem{{Key: []byte(key), Value: []byte(it.value), Version: it.version}}
			}
		case command.OpGet:
			it, exists := overlay[string(op.Key)]
			r.Exists, r.Value, r.Version = exists, []byte(it.value), it.version
		}
		results = append(results, r)
	}
	return results
}

// setVersions sets the version of the writes in a vote.
func setVersions(v *command.Vote, version command.Version) {
	for _, b := range []*command.BranchVote{&v.Then, &v.Else} {
		for i := range b.Results {
			if b.Results[i].Kind == command.OpPut {
				b.Results[i].Version = version
			}
		}
	}
}

func (g *modelGroup) staged(p *command.Prepare, d command.Decision) map[string]string {
	ops := map[command.Decision][]command.TxnOp{command.DecideThen: p.Then, command.DecideElse: p.Else}[d]
	staged := map[string]string{}
	for _, op := range ops {
		if op.Kind == command.OpPut {
			staged[string(op.Key)] = string(op.Value)
		}
	}
	return staged
}

// put is a PUT with If-Match. If a transaction has locked the key, it does nothing and returns true.
func (g *modelGroup) put(key, value string, want command.Version) (held bool, version command.Version) {
	if g.holder(key, !g.faults.has(putIgnoresS), command.TxnID{}) {
		return true, 0
	}
	if g.items[key].version != want {
		return false, 0
	}
	g.revision++
	g.items[key] = modelItem{value, g.revision}
	if g.past[key] == nil {
		g.past[key] = map[command.Version]string{}
	}
	g.past[key][g.revision] = value
	return false, g.revision
}

// get is a linearizable GET. It returns false while the GET must wait.
func (g *modelGroup) get(key string) (modelItem, bool) {
	if g.holder(key, false, command.TxnID{}) && !g.faults.has(getIgnoresX) {
		return modelItem{}, false
	}
	return g.items[key], true
}
