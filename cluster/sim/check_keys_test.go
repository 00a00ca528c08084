package sim

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage/command"
)

// Forty writes of unknown outcome compete for one version. Without pruning, the search would try their subsets.
func TestCompetingUnknownWritesAreChecked(t *testing.T) {
	for name, c := range map[string]struct {
		read         []string
		linearizable bool
	}{
		"one takes effect": {[]string{"v39", "v39"}, true},
		"two take effect":  {[]string{"v39", "v7"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(Config{Seed: 1})
			run := func(in input, rep reply) { w.history.end(w, w.history.begin(0, 0, "key", in), rep) }
			created := command.Result{Status: command.StatusCreated, Version: 1}
			run(input{kind: put, value: "first"}, reply{outcome: answered, result: created})
			for i := range 40 {
				run(input{kind: put, value: fmt.Sprint("v", i), cond: ifVersion, version: 1}, reply{outcome: unknown})
			}
			for i, value := range c.read {
				rep := reply{outcome: answered, found: true}
				rep.item.Value, rep.item.Version = []byte(value), 2
				if !c.linearizable {
					rep.item.Version += command.Version(i)
				}
				run(input{kind: get}, rep)
			}
			err := w.history.check(&w.stats)
			if (err == nil) != c.linearizable || w.stats.KeysUndecided > 0 {
				t.Errorf("%d keys are undecided, and the result is: %v", w.stats.KeysUndecided, err)
			}
		})
	}
}
