package client_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// Each pair of conditions is tried in both orders.
func TestAllConditionsOfAWriteMustHold(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		const other = api.MaxVersion
		conditions := func(current api.Version) (holding, failing []client.PutOption) {
			return []client.PutOption{
				client.IfExists(), client.IfMatch(current), client.IfMatch(other, current), client.IfNoneMatch(other), client.IfNoneMatch(),
			}, []client.PutOption{
				client.IfAbsent(), client.IfMatch(other), client.IfMatch(), client.IfNoneMatch(current),
			}
		}
		holding, failing := conditions(1)
		count := len(holding) + len(failing)
		for i := range count * count {
			res, err := c.Put(t.Context(), "k", []byte("{}"))
			if err != nil {
				t.Fatal(err)
			}
			holding, failing = conditions(res.Version)
			all, want := append(holding, failing...), error(nil)
			if max(i/count, i%count) >= len(holding) {
				want = client.ErrConditionFailed
			}
			if _, err := c.Put(t.Context(), "k", []byte("{}"), all[i/count], all[i%count]); !errors.Is(err, want) {
				t.Errorf("%v and %v at version %d: %v", all[i/count], all[i%count], res.Version, err)
			}
		}
		_, patchErr := c.Patch(t.Context(), "k", struct{}{}, client.IfMatch(other), client.IfExists())
		deleteErr := c.Delete(t.Context(), "k", client.IfMatch(other), client.IfExists())
		if !errors.Is(patchErr, client.ErrConditionFailed) || !errors.Is(deleteErr, client.ErrConditionFailed) {
			t.Errorf("patch: %v; delete: %v", patchErr, deleteErr)
		}
	})
}

func TestLaterOptionsOfATransactionKeepEarlierOnes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		for name, test := range map[string]struct {
			txn  *client.Txn
			want error
		}{
			"two minimums":    {client.NewTxn().Add("n", -5, client.AtLeast(0), client.AtLeast(-10)), client.ErrConditionFailed},
			"two maximums":    {client.NewTxn().Add("n", 5, client.AtMost(0), client.AtMost(10)), client.ErrConditionFailed},
			"a condition":     {client.NewTxn().IfNumber("n", client.AtLeast(1), client.AtLeast(0)), client.ErrConditionFailed},
			"TTL and KeepTTL": {client.NewTxn().Put("k", nil, client.TTL(time.Hour), client.KeepTTL()), client.ErrInvalid},
			"KeepTTL and TTL": {client.NewTxn().Put("k", nil, client.KeepTTL(), client.TTL(time.Hour)), client.ErrInvalid},
		} {
			if _, err := c.Transact(t.Context(), test.txn); !errors.Is(err, test.want) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// recordTxns returns the bodies of the transactions that a node gets from now on.
func recordTxns(node *clienttest.Node) *[]string {
	var bodies []string
	node.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathTxn {
			body, _ := io.ReadAll(r.Body)
			bodies = append(bodies, string(body))
			r.Body = io.NopCloser(strings.NewReader(string(body)))
		}
		return false
	})
	return &bodies
}

func TestTxnFromJSONTakesOptionsAndAdditions(t *testing.T) {
	const body = `{"then": [{"op": "put", "key": "a", "value": "1"}], "timeout": "9s"}`
	for _, prefix := range []string{"", "app/"} {
		testnet.Run(t, "prefix "+prefix, func(t *testing.T) {
			cluster := newCluster(t, 1)
			c := withOptionalPrefix(newClient(t, client.Config{Nodes: cluster.Addrs()}), prefix)
			sent := recordTxns(cluster.Nodes[0])
			if _, err := c.Transact(t.Context(), client.TxnFromJSON([]byte(body)).IfExists("a")); !errors.Is(err, client.ErrConditionFailed) {
				t.Errorf("with a false condition: %v", err)
			}
			r, err := c.Transact(t.Context(), client.TxnFromJSON([]byte(body)).IfExists("a").Else())
			if err != nil || r.Branch != api.SectionElse {
				t.Errorf("with an else branch: %+v, %v", r, err)
			}
			r, err = c.Transact(t.Context(), client.TxnFromJSON([]byte(body)).Get("a"))
			if err != nil || len(r.Results) != 2 || string(r.Results[1].Value) != "1" {
				t.Errorf("with a get: %+v, %v", r, err)
			}
			_, err = c.Transact(t.Context(), client.TxnFromJSON([]byte(body), client.Protocol(api.Protocol3PC), client.TxnTimeout(time.Second)))
			if last := (*sent)[3]; err != nil || !strings.Contains(last, `"3pc"`) || !strings.Contains(last, `"timeout":"1s"`) {
				t.Errorf("with options it sent %s: %v", last, err)
			}
			_, err = c.Transact(t.Context(), client.TxnFromJSON([]byte(body), client.ExactlyOnce()))
			if last := (*sent)[4]; err != nil || prefix == "" && last != body {
				t.Errorf("without additions it sent %s: %v", last, err)
			}
		})
	}
}

func TestTxnTimeoutAppliesToReadsAndChecks(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		sent := recordTxns(cluster.Nodes[0])
		err := c.Txn(t.Context(), func(tx *client.Tx) error {
			return errors.Join(errorOf(tx.GetAll(t.Context(), "acct/1")), errorOf(tx.Get(t.Context(), "acct/2")))
		}, client.TxnTimeout(20*time.Second))
		if err != nil || strings.Count(strings.Join(*sent, ""), `"timeout":"20s"`) != 2 {
			t.Errorf("it sent %q: %v", *sent, err)
		}
	})
}

func TestTryLockTakesLockWait(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		held, err := c.Lock(t.Context(), "l")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() { _ = held.Unlock(t.Context()) })
		if _, err := c.TryLock(t.Context(), "l"); !errors.Is(err, api.ErrLockHeld) {
			t.Errorf("without LockWait: %v", err)
		}
		if _, err := c.TryLock(t.Context(), "l", client.LockWait(2*time.Second)); err != nil {
			t.Errorf("with LockWait: %v", err)
		}
	})
}
