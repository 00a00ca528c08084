package selfcheck_test

import (
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

func TestCompare(t *testing.T) {
	type nodes = []ring.NodeID
	// Each node's answer is its hash, in upper case from another build; "-" is none.
	for _, c := range []struct {
		name, answers string
		voters        int
		want          selfcheck.Result
	}{
		{"all equal", "aaa", 3, selfcheck.Result{Compared: 3}},
		{"one differs", "aba", 3, selfcheck.Result{Compared: 3, Unequal: nodes{2}, Majority: nodes{1, 3}, Replace: true}},
		{"the first differs", "baa", 3, selfcheck.Result{Compared: 3, Unequal: nodes{1}, Majority: nodes{2, 3}, Replace: true}},
		{"all differ", "abc", 3, selfcheck.Result{Compared: 3, Unequal: nodes{1, 2, 3}}},
		{"two replicas", "ab", 2, selfcheck.Result{Compared: 2, Unequal: nodes{1, 2}}},
		{"one does not answer, the others are equal", "aa-", 3, selfcheck.Result{Compared: 2}},
		{"one does not answer, the others differ", "ab-", 3, selfcheck.Result{Compared: 2, Unequal: nodes{1, 2}}},
		{"a majority without one of five", "aaab-", 5, selfcheck.Result{Compared: 4, Unequal: nodes{4}, Majority: nodes{1, 2, 3}}},
		{"two of five differ", "abaca", 5, selfcheck.Result{Compared: 5, Unequal: nodes{2, 4}, Majority: nodes{1, 3, 5}, Replace: true}},
		{"two against two of five", "aabb-", 5, selfcheck.Result{Compared: 4, Unequal: nodes{1, 2, 3, 4}}},
		{"another build differs", "aBa", 3, selfcheck.Result{Compared: 3, Unequal: nodes{2}, Majority: nodes{1, 3}}},
		{"the majority has several builds", "abA", 3, selfcheck.Result{Compared: 3, Unequal: nodes{2}, Majority: nodes{1, 3}}},
		{"nobody answers", "---", 3, selfcheck.Result{}},
		{"one answers", "a--", 3, selfcheck.Result{Compared: 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var answers []selfcheck.Answer
			for i, r := range c.answers {
				a := selfcheck.Answer{Node: ring.NodeID(i + 1), Format: storage.HashFormat, Build: "1"}
				if r >= 'A' && r <= 'Z' {
					a.Build, r = "2", r+'a'-'A'
				}
				if r != '-' {
					a.Hash = []byte{byte(r)}
				}
				answers = append(answers, a)
			}
			if got := selfcheck.Compare(c.voters, answers); !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
	other := []selfcheck.Answer{{Node: 1, Hash: []byte("a"), Format: storage.HashFormat}, {Node: 2, Hash: []byte("b"), Format: storage.HashFormat + 1}}
	if got := selfcheck.Compare(2, other); got.Compared != 1 || got.Unequal != nil {
		t.Errorf("hashes of two formats: %+v", got)
	}
}
