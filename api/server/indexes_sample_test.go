package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// fill gives the keys of a prefix from one number to before another the same value.
func (s indexServer) fill(prefix string, from, to int, value string) {
	s.t.Helper()
	for i := from; i < to; i++ {
		s.want("operator", "PUT", fmt.Sprintf("%s/%s%03d", api.PathKV, prefix, i), value, 201, "")
	}
}

func definitionWith(prefix, fields string) string {
	return `{"prefix":"` + prefix + `","fields":[` + fields + `]}`
}

func TestFieldThatNoSampledRecordHasIsRefused(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t)
		s.fill("few/", 0, 19, `{"seller":"s"}`)
		s.fill("some/", 0, 20, `{"seller":"s"}`)
		s.fill("many/", 0, 1, `{"seller":"s","old":1}`)
		s.fill("many/", 1, 229, `{"seller":"s","paid":null}`)
		s.fill("many/", 229, 230, `{"seller":"s","new":1}`)
		s.fill("text/", 0, 130, `seller`)
		s.fill("large/", 0, 22, `{"seller":"`+strings.Repeat("s", 1<<20-100)+`"}`)
		for i, c := range []struct{ prefix, fields, refusal string }{
			{"none/", `{"field":"/selle"}`, ""},
			{"few/", `{"field":"/selle"}`, ""},
			{"some/", `{"field":"/selle"}`, `/fields/0/field is "/selle", which none of 20 sampled records has`},
			{"some/", `{"field":"/selle","optional":true}`, ""},
			{"some/", `{"field":"/due","optional":true},{"field":"/seller"},{"field":"/due"}`, `/fields/2/field is "/due"`},
			{"many/", `{"field":"/old"},{"field":"/new"},{"field":"/paid"}`, ""},
			{"many/", `{"field":"/seller"},{"field":"/Paid"}`, `/fields/1/field is "/Paid", which none of 200 sampled records has`},
			{"text/", `{"field":"/seller"}`, "none of 130 sampled records"},
			{"large/", `{"field":"/selle"}`, "none of 22 sampled records"},
		} {
			name, body := fmt.Sprint("x", i), definitionWith(c.prefix, c.fields)
			if c.refusal == "" {
				s.want("operator", "PUT", indexTarget(name), body, 201, "")
				continue
			}
			if p := s.refusal("PUT", indexTarget(name), body, 400); !strings.Contains(p.Detail, c.refusal) || !strings.Contains(p.Detail, `"optional":true`) {
				t.Errorf("%s: %s, want %s", body, p.Detail, c.refusal)
			}
		}
		if all := s.list("operator"); len(all) != 4 {
			t.Errorf("%d indexes exist, want 4", len(all))
		}
		s.want("operator", "PUT", indexTarget("x3"), definitionWith("some/", `{"field":"/selle"}`), 200, "") // a repetition
		s.want("operator", "PUT", indexTarget("x3"), definitionWith("some/", `{"field":"/other"}`), 409, "index_exists")
	})
}

func TestDefinitionsAcrossTheRiseOfTheLevel(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Expect: 1, Partitions: 1, FoundingLevel: feature.Oldest})
		s := indexServer{groupServer{Server: nodeServer(t, withOperator(), n, nil), t: t}}
		s.fill("a/", 0, 20, `{"price":"1.50"}`)
		misspelled, decimal := definitionWith("a/", `{"field":"/prize"}`), definitionWith("a/", `{"field":"/price","type":"decimal"}`)
		s.want("operator", "PUT", indexTarget("old"), misspelled, 201, "")
		s.want("operator", "PUT", indexTarget("prices"), decimal, 409, `"code":"upgrade_pending"`)

		s.want("operator", "POST", api.PathUpgrade+"/"+api.UpgradeFinish, "", 204, "")
		eventually(t, "the level has risen", func() bool { return n.Level() >= feature.Totals })
		s.want("operator", "PUT", indexTarget("old"), misspelled, 200, "")
		s.want("operator", "PUT", indexTarget("new"), misspelled, 400, "none of 20 sampled records")
		s.create("prices", decimal)
		if page := s.page("operator", "prices", `{"equal":[1.5]}`); len(page.Items) != 20 {
			t.Errorf("%d records have the price 1.5, want 20", len(page.Items))
		}
	})
}
