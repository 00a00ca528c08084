package server_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// newListingServer is newGroupServer with transactions.
func newListingServer(t *testing.T, c cluster.Config) groupServer {
	t.Helper()
	c.Partitions = 4
	n := startNode(t, c)
	txns := wholenode.StartTxns(n, slog.New(slog.DiscardHandler))
	t.Cleanup(txns.Close)
	return groupServer{Server: nodeServer(t, knowsOperator(), n, txns, withTokensOfAllKinds()), t: t}
}

// putManaged writes a key that may be protected.
func (s groupServer) putManaged(key, contentType, value string) {
	s.t.Helper()
	txn := api.Txn{Managed: true, Then: []api.TxnOp{{Kind: api.OpPut, Key: []byte(key), Value: []byte(value), ContentType: contentType}}}
	s.want("admin", "POST", api.PathTxn, string(txn.AppendJSON(nil)), 200, "")
}

func (s groupServer) define(positions, journals string, effects ...string) {
	s.t.Helper()
	d := keyformat.Definition{ID: "7", Journals: keyformat.RelativePath(positions, journals), State: keyformat.Active}
	for _, prefix := range effects {
		d.Effects = append(d.Effects, keyformat.RelativePath(positions, prefix))
	}
	value, err := json.Marshal(d)
	if err != nil {
		s.t.Fatal(err)
	}
	s.putManaged(positions+keyformat.GroupJournals, keyformat.TypeGroup, string(value))
}

func (s groupServer) groupsOf(token string) []api.ConsumerGroup {
	s.t.Helper()
	var list api.GroupList
	if err := json.Unmarshal(s.want(token, "GET", api.PathGroups, "", 200, `"groups":[`), &list); err != nil {
		s.t.Fatal(err)
	}
	return list.Groups
}

func TestTokensSeeTheGroupsThatOverlapThem(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newListingServer(t, cluster.Config{})
		s.define("a/at/", "x/")
		s.define("a/at/b/", "x/") // its key comes before that of the last one
		s.define("p/journals/", "a/")
		s.define("p/effects/", "x/", "y/", "a")
		s.define("p/deep/", "a/y/")
		s.define("p/other/", "b/")
		s.define("p/none/", "x/", "y/")
		const own, all = "a/at/ a/at/b/ p/deep/ p/effects/ p/journals/", "a/at/ a/at/b/ p/deep/ p/effects/ p/journals/ p/none/ p/other/"
		for token, want := range map[string]string{
			"read": own, "write": own, "append": own, "other": "p/effects/ p/journals/ p/other/", "backup": "", "monitor": all, "admin": all,
		} {
			var names []string
			for _, g := range s.groupsOf(token) {
				names = append(names, g.Positions)
			}
			if got := strings.Join(names, " "); got != want {
				t.Errorf("%s sees %q, want %q", token, got, want)
			}
		}
		s.want("admin", "GET", groupTarget("a/at/"), "", 400, "")
	})
}

func TestNamesOfGroupsMayBeAnyBytes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newListingServer(t, cluster.Config{})
		s.define("\xff/at/", "\xff/j/", "sum/", "\xff/sum/")
		s.want("admin", "GET", api.PathGroups, "", 200,
			`{"positions_b64":"/y9hdC8=","journals_b64":"/y9qLw==","effects":["sum/"],"effects_b64":["/y9zdW0v"],"id":"7","state":"active"`)
		s.putManaged("none/group/journals", keyformat.TypeGroup, `{"id":"8","journals":"../j/","effects":[],"state":"starting"}`)
		s.want("admin", "PUT", api.PathKV+"/old/group/journals", "../\xfe/", 201, "")
		got := s.groupsOf("admin")
		for i := range got {
			got[i].Version = min(got[i].Version, 1)
		}
		want := []api.ConsumerGroup{
			{Positions: "none/", Journals: "j/", Effects: []string{}, ID: "8", State: "starting", Version: 1},
			{Positions: "old/", Journals: "\xfe/", State: "active", Version: 1},
			{Positions: "\xff/at/", Journals: "\xff/j/", Effects: []string{"sum/", "\xff/sum/"}, ID: "7", State: "active", Version: 1},
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
	})
}

func TestListOfGroupsIsCompleteOrFails(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newListingServer(t, cluster.Config{Expect: 1, FoundingLevel: feature.Oldest})
		s.want("admin", "GET", api.PathGroups, "", 409, `"upgrade_pending"`)
		s.want("admin", "POST", "/v1/admin/upgrade/finish", "", 204, "")
		s.want("admin", "PUT", api.PathKV+"/docs/group/journals", strings.Repeat("x", 1<<20), 201, "")
		s.want("admin", "GET", api.PathGroups, "", 200, `{"groups":[]}`)

		s.want("admin", "PUT", api.PathSuspension, "", 200, "")
		s.want("admin", "GET", api.PathGroups, "", 503, `"suspended"`)
		s.want("admin", "DELETE", api.PathSuspension, "", 204, "")

		s.putManaged("b/at/group/journals", keyformat.TypeGroup, "{")
		s.want("other", "GET", api.PathGroups, "", 409, `the definition of the group \"b/at/\" cannot be parsed`)
		if answer := s.want("read", "GET", api.PathGroups, "", 409, `"not_json"`); strings.Contains(string(answer), "b/at/") {
			t.Errorf("a token learns the name of a foreign group: %s", answer)
		}
	})
}

func TestPagesHaveTheTypesOfProtectedKeys(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newListingServer(t, cluster.Config{})
		counter := keyformat.JournalID("4f").CounterType()
		s.putManaged("a/{1}", counter, "1")
		s.putManaged("a/{2}", keyformat.TypePosition, "1@4f")
		s.putManaged("a/{3}", "text/plain", "1")
		for _, query := range []string{"", "keys_only=true", "delimiter=" + url.QueryEscape("/"), "consistency=snapshot&keys_only=true"} {
			var page api.ListPage
			if err := json.Unmarshal(s.want("read", "GET", api.PathKV+"?prefix=a/&"+query, "", 200, ""), &page); err != nil {
				t.Fatal(err)
			}
			var types []string
			for _, it := range page.Items {
				types = append(types, it.ContentType)
			}
			if got, want := fmt.Sprintf("%q", types), fmt.Sprintf("%q", []string{counter, keyformat.TypePosition, ""}); got != want {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
	})
}
