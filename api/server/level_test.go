package server_test

import (
	"log/slog"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// Until the level rises, the cluster may have nodes, commands and clients of 0.9.0, so it answers as that release does.
func TestArgumentsAreRefusedFromTheirLevel(t *testing.T) {
	const (
		order   = api.PathKV + "/order"
		stored  = `{"lines":[1,2]}`
		element = `{"lines":{"0":3}}`
		txn     = `{"then":[{"op":"patch","key":"order","json":` + element + `}]}`
		fields  = `"fields":[{"field":"/n"}]}`
	)
	requests := []struct {
		method, target, body string
		before, after        int    // the statuses
		text                 string // in the answer at the new level
	}{
		{"PATCH", order, element, 200, 409, `the array \"/lines\"`},
		{"POST", api.PathTxn, txn, 200, 412, `"code":"replaces_array","field":"/lines"`},
		{"POST", api.PathTxnBatch, `{"txns":[{"txn":` + txn + `}]}`, 200, 200, `"code":"replaces_array","field":"/lines"`},
		{"POST", api.PathTokens, `{"name":"a","read":["a/",""]}`, 201, 400, "read_all"},
		{"POST", api.PathTokens, `{"name":"a","write":[""]}`, 201, 400, "write_all"},
		{"POST", api.PathTokens, `{"name":"a","append":[null]}`, 201, 400, "append_all"},
		{"POST", api.PathTokens, `{"name":"a","read_all":true,"write_all":true}`, 201, 201, `"read":[""],"write":[""]`},
		{"POST", api.PathTokens, `{"name":"a","append_all":true}`, 201, 201, `"append":[""]`},
		{"PUT", indexTarget("x"), `{"prefix":"",` + fields, 201, 400, "all_keys"},
		{"PUT", indexTarget("x"), `{"prefix_b64":"",` + fields, 200, 400, "all_keys"},
		{"PUT", indexTarget("x"), `{` + fields, 400, 400, "all_keys"},
		{"PUT", indexTarget("x"), `{"all_keys":true,` + fields, 200, 200, `"prefix":"","all_keys":true`},
		{"PUT", indexTarget("y"), `{"prefix":"a/","all_keys":true,` + fields, 400, 400, "only one"},
	}
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Expect: 1, Partitions: 1, FoundingLevel: feature.Oldest})
		txns := wholenode.StartTxns(n, slog.New(slog.DiscardHandler))
		t.Cleanup(txns.Close)
		s := groupServer{Server: nodeServer(t, withOperator(), n, txns), t: t}
		s.want("operator", "PUT", order, stored, 201, "")
		for _, r := range requests {
			s.want("operator", r.method, r.target, r.body, r.before, "")
			if r.target != api.PathTokens && r.method != "PUT" {
				s.want("operator", "GET", order, "", 200, element)
				s.want("operator", "PUT", order, stored, 200, "")
			}
		}

		s.want("operator", "POST", api.PathUpgrade+"/"+api.UpgradeFinish, "", 204, "")
		eventually(t, "the level has risen", func() bool { return n.Level() == feature.CheckedArguments })
		for _, r := range requests {
			s.want("operator", r.method, r.target, r.body, r.after, r.text)
			s.want("operator", "GET", order, "", 200, stored)
		}
	})
}
