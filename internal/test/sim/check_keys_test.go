package sim

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/test/check/register"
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
			run := func(in register.Request, rep reply) { w.history.end(w, w.history.begin(0, 0, "key", in), rep) }
			created := command.Result{Status: command.StatusCreated, Version: 1}
			run(register.Request{Kind: register.Put, Value: "first"}, reply{outcome: answered, result: created})
			for i := range 40 {
				run(register.Request{Kind: register.Put, Value: fmt.Sprint("v", i), Cond: register.IfVersion, Version: 1}, reply{outcome: unknown})
			}
			for i, value := range c.read {
				rep := reply{outcome: answered, found: true}
				rep.item.Value, rep.item.Version = []byte(value), 2
				if !c.linearizable {
					rep.item.Version += command.Version(i)
				}
				run(register.Request{Kind: register.Get}, rep)
			}
			err := w.history.check(&w.stats)
			if (err == nil) != c.linearizable || w.stats.KeysUndecided > 0 {
				t.Errorf("%d keys are undecided, and the result is: %v", w.stats.KeysUndecided, err)
			}
		})
	}
}
