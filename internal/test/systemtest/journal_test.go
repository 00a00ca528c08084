package systemtest

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

const upgradeDocument, upgradeJournal = "upgrade/{j}doc", "upgrade/{j}log"

// ledgerRequests returns a transaction for each kind of condition and operation of feature.Ledgers.
func ledgerRequests() []*client.Txn {
	return []*client.Txn{
		client.NewTxn().IfFieldAbsent(upgradeDocument, "/n").Get(upgradeDocument),
		client.NewTxn().IfNumber(upgradeJournal, client.AtMost(0)).Get(upgradeDocument),
		client.NewTxn().AddField(upgradeDocument, "/n", 1),
		client.NewTxn().Patch(upgradeDocument, map[string]bool{"patched": true}),
		client.NewTxn().Add("upgrade/other", 1).AppendJSON(upgradeJournal, struct{}{}, client.Include("doc", upgradeDocument)),
	}
}

// wantLedgersRefused requires that each node refuses them: one of today's build as upgrade_pending, and a released one as invalid.
func wantLedgersRefused(f *fleet.Fleet) {
	t, today := f.T, fleet.Binary(f.T)
	t.Helper()
	for i, c := range clientsOfEach(f, f.Nodes) {
		f.Eventually("a node takes the document", func() bool {
			_, err := c.Put(t.Context(), upgradeDocument, []byte("{}"), client.IfAbsent())
			return err == nil || errors.Is(err, client.ErrConditionFailed)
		})
		p := f.Nodes[i]
		for n, txn := range ledgerRequests() {
			_, err := c.Transact(t.Context(), txn)
			if !errors.Is(err, client.ErrUpgradePending) && (p.Binary == today || !errors.Is(err, client.ErrInvalid)) {
				t.Errorf("%s answers request %d of a higher feature level with %v", p.Name, n, err)
			}
		}
		if _, err := c.Patch(t.Context(), upgradeDocument, map[string]int{"refused": 1}); err == nil ||
			p.Binary == today && !errors.Is(err, client.ErrUpgradePending) {
			t.Errorf("%s answers a PATCH with %v", p.Name, err)
		}
	}
}

// wantLedgersWork follows wantLedgersRefused. The entry shows that the refused requests have had no effect.
func wantLedgersWork(f *fleet.Fleet, c *client.Client) {
	t := f.T
	t.Helper()
	for n, txn := range ledgerRequests() {
		if _, err := c.Transact(t.Context(), txn); err != nil {
			t.Errorf("request %d after the upgrade: %v", n, err)
		}
	}
	var got []string
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: "upgrade/"}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(item.Value))
	}
	if want := []string{"1", `{"n":1,"patched":true}`, "1", `{"doc":{"n":1,"patched":true}}`}; !slices.Equal(got, want) {
		t.Errorf("after the upgrade the keys have %q, want %q", got, want)
	}
}
