package storage_test

import (
	"testing"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// A contributor adds a kind of condition, and forgets its case in evalCondition. That must be an error or a panic, and never a condition
// that holds. No request reaches this, because the decoders refuse an unknown kind.
func TestConditionWithoutCaseDoesNotHold(t *testing.T) {
	defer func() { _ = recover() }()
	next := command.TestFieldAbsent + 1
	p := &command.Prepare{If: []command.TxnCondition{{Test: next, Key: []byte("absent"), Value: []byte("prefix")}}}
	vote, err := storage.EvaluateReads(p, &command.ReadSet{Items: make([]command.ReadItem, 1)})
	if err == nil && vote.If[0].Holds {
		t.Errorf("condition %d has no case in evalCondition, and holds for an absent key", next)
	}
}

func TestEveryConditionIsEvaluated(t *testing.T) {
	for n := range 256 {
		c := command.TxnCondition{Test: command.Test(n), Key: []byte("k"), Field: []byte("/a"), Value: []byte("1")}
		if c.Test == command.TestCount {
			continue // a ReadSet has no ranges; TestRangeModel evaluates it
		}
		p := &command.Prepare{If: []command.TxnCondition{c}}
		keys, locks := p.Keys()
		read := &command.ReadSet{Items: make([]command.ReadItem, len(keys)), FencingTokens: make([]command.Version, len(locks))}
		if _, err := storage.EvaluateReads(p, read); (err == nil) != c.Test.Traits().Known() {
			t.Errorf("kind %d has traits: %t, and its evaluation returns %v", n, c.Test.Traits().Known(), err)
		}
	}
}
