package client_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func groupWithEffects(effects []string) client.Group {
	return client.Group{Journals: "ledger/", Positions: "points/at/", Effects: effects}
}

func TestWriteOutsideTheEffectsFailsItsEntry(t *testing.T) {
	const outside, positions = "which is outside Effects", "where the group has its positions"
	sum := []string{"sum/"}
	put := func(key string) func(*client.Tx) { return func(tx *client.Tx) { tx.Put(key, nil) } }
	deleteAll := func(prefix string) func(*client.Tx) {
		return func(tx *client.Tx) { tx.DeleteRange(client.Range{Prefix: prefix}) }
	}
	for name, c := range map[string]struct {
		defined, own []string
		write        func(*client.Tx)
		want         string // "" if the entry is handled
	}{
		"inside":                     {own: sum, write: put("sum/1")},
		"a prefix that is no folder": {own: []string{"su"}, write: put("sum/1")},
		"a range inside":             {own: sum, write: deleteAll("sum/{1}/")},
		"unknown":                    {write: put("x/1")},
		"a put":                      {own: sum, write: put("x/1"), want: `the handler writes "x/1", ` + outside},
		"an append":                  {own: sum, write: func(tx *client.Tx) { tx.Append("x/{1}", nil) }, want: outside},
		"a touch":                    {own: sum, write: func(tx *client.Tx) { tx.Touch("x/1", time.Hour) }, want: outside},
		"a wider range":              {own: []string{"sum/{1}/"}, write: deleteAll("sum/{1}"), want: outside},
		"none":                       {own: []string{}, write: put("sum/1"), want: outside},
		"those of the definition":    {defined: sum, write: put("x/1"), want: outside},
		"none in the definition":     {defined: []string{}, write: put("x/1"), want: outside},
		"only its own":               {defined: []string{"x/"}, own: sum, write: put("x/1"), want: outside},
		"a position":                 {write: put("points/at/{2}"), want: positions},
		"a range with the positions": {own: []string{"points/"}, write: deleteAll("points/"), want: positions},
		"a counter": {
			own: []string{"ledger/"}, write: put("ledger/{1}"), want: "is a journal's counter",
		},
	} {
		for _, prefix := range []string{"", "team/"} {
			testnet.Run(t, name+" "+prefix, func(t *testing.T) {
				m := newMarket(t)
				m.c = withOptionalPrefix(m.c, prefix)
				m.create(groupWithEffects(c.defined))
				m.append("{1}", 1)
				m.start(m.c, groupWithEffects(c.own), func(_ context.Context, tx *client.Tx, _ client.GroupEntry) error {
					c.write(tx)
					return nil
				})
				time.Sleep(time.Second)
				if c.want == "" {
					m.wantListed("{1} 0")
					return
				}
				m.wantListed("{1} failing")
				m.wantReason(c.want)
			})
		}
	}
}

func TestWorkersAddTheirEffectsToTheDefinition(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		for _, step := range []struct{ own, want []string }{
			{nil, nil},
			{[]string{}, []string{}},
			{[]string{"points/sum/"}, []string{"team/points/sum/"}},
			{[]string{"points/sum/eu/", "log"}, []string{"team/points/sum/", "team/log"}},
			{nil, []string{"team/points/sum/", "team/log"}},
		} {
			m.start(m.c.WithPrefix("team/"), groupWithEffects(step.own), countEntry)
			time.Sleep(time.Second)
			groups, err := m.c.Groups(t.Context())
			if err != nil || len(groups) != 1 || !slices.Equal(groups[0].Effects, step.want) || (groups[0].Effects == nil) != (step.want == nil) {
				t.Errorf("after a worker with %#v: %#v, %v; want the effects %#v", step.own, groups, err, step.want)
			}
		}
	})
}
