package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestMisfitsThatARequestMeetsWarn(t *testing.T) {
	const (
		query = `{"equal":["a"],"start":0}`
		total = `{"prefix":"a/","of":[{"field":"/total"}]}`
	)
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders(`{"seller":"a","total":1}`, `{"seller":"a","total":"secret"}`)
		wantWarning := func(summary string) {
			t.Helper()
			time.Sleep(10 * time.Second) // for which a node may repeat its judgement
			health := string(s.want("operator", "GET", api.PathProblems, "", 200, summary))
			if strings.Contains(health, "misfits_met") != (summary != "") || strings.Contains(health, "secret") || strings.Contains(health, "a/") {
				t.Errorf("want %q, and no key or value: %s", summary, health)
			}
		}
		s.page("operator", "x", `{"equal":["b"],"start":0}`) // the seller excludes the misfit
		s.page("operator", "x", `{"misfits":true}`)
		const indexList = `{"index":"x","of":[{"field":"/seller","type":"text"},{"field":"/total"}],"on_misfits":"report"}`
		s.want("operator", "POST", api.PathTotals, indexList, 200, `"misfits":{"count":1`)
		wantWarning("")
		s.want("operator", "POST", queryTarget("x"), query, 200, `"misfits":{"count":1,"key":"a/2"}`)
		wantWarning("Requests have met misfits in the index x.")
		time.Sleep(5 * time.Minute)
		s.want("operator", "POST", api.PathTotals, total, 409, `"code":"misfits"`)
		s.want("operator", "POST", api.PathList, `{"prefix":"a/","where":[{"field":"/total","type":"number","start":0}]}`, 200, `"misfits"`)
		wantWarning("Requests have met misfits in the index x and below a prefix.")
		s.want("operator", "GET", "/metrics", "", 200, "\nringkv_misfits_met_total 3\n")

		s.want("operator", "PUT", "/v1/kv/a/2", `{"seller":"a","total":2}`, 200, "")
		s.page("operator", "x", query)
		time.Sleep(5 * time.Minute)
		wantWarning("Requests have met misfits below a prefix.")
		time.Sleep(5 * time.Minute)
		wantWarning("")
	})
}
