package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// waysToPatch has each call that patches the key "order". Those with a transaction put the key "other" too.
var waysToPatch = map[string]func(ctx context.Context, c *client.Client, patch any) error{
	"Patch": func(ctx context.Context, c *client.Client, patch any) error {
		return errorOf(c.Patch(ctx, "order", patch))
	},
	"Txn.Patch": func(ctx context.Context, c *client.Client, patch any) error {
		return errorOf(c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).Put("other", nil).Patch("order", patch)))
	},
	"Txn.ElsePatch": func(ctx context.Context, c *client.Client, patch any) error {
		return errorOf(c.Transact(ctx, client.NewTxn().IfAbsent("order").ElsePut("other", nil).ElsePatch("order", patch)))
	},
	"Tx.Patch": func(ctx context.Context, c *client.Client, patch any) error {
		return c.Txn(ctx, func(tx *client.Tx) error {
			tx.Put("other", nil)
			tx.Patch("order", patch)
			return nil
		})
	},
}

const storedOrder = `{"status":"new","cents":1950,"lines":[{"sku":"a"},{"sku":"b"}]}`

// wantRefusedPatch requires that err is aborted, that its text has the given parts, and that nothing was written.
func wantRefusedPatch(t *testing.T, c *client.Client, err error, parts ...string) {
	t.Helper()
	failed, ok := errors.AsType[*client.Error](err)
	if !ok || failed.Outcome != api.Aborted {
		t.Fatalf("got %v, want an aborted call", err)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q lacks %q", err, part)
		}
	}
	if it, err := c.Get(t.Context(), "order"); err != nil || string(it.Value) != storedOrder {
		t.Errorf("the order is %s, %v", it.Value, err)
	}
	if exists, err := c.Exists(t.Context(), "other"); exists || err != nil {
		t.Errorf("the other key exists: %t, %v", exists, err)
	}
}

type (
	wholeOrder struct {
		Status string   `json:"status"`
		Cents  int64    `json:"cents"`
		Lines  []string `json:"lines,omitempty"`
	}
	orderChange struct {
		Status string    `json:"status,omitempty"`
		Cents  *int64    `json:"cents,omitempty"`
		Paid   time.Time `json:"paid,omitzero"`
		Secret string    `json:"-"`
		hidden int
	}
	orderWithItsOwnJSON wholeOrder
	linkedChange        struct {
		*linkedChange
		Status string
	}
)

func (o orderWithItsOwnJSON) MarshalJSON() ([]byte, error) { return json.Marshal(wholeOrder(o)) }

type orderNumber int

func (n orderNumber) AppendText(b []byte) ([]byte, error) { return fmt.Appendf(b, "#%d", int(n)), nil }

func TestStructWithAZeroFieldIsNoPatch(t *testing.T) {
	paid := wholeOrder{Status: "paid"}
	cases := []struct {
		field string
		patch any
	}{
		{"Cents", paid},
		{"Cents", new(&paid)},
		{"Cents", orderWithItsOwnJSON(paid)},
		{"Order.Cents", struct{ Order any }{&paid}},
		{"wholeOrder.Cents", struct{ wholeOrder }{paid}},
		{"wholeOrder.Cents", struct{ *wholeOrder }{&paid}},
		{`["a"]["b"].Cents`, map[string]any{"a": map[string]wholeOrder{"b": paid}}},
		{`["7"].Cents`, map[int]*wholeOrder{7: &paid}},
		{`["::1"].Cents`, map[netip.Addr]wholeOrder{netip.IPv6Loopback(): paid}},
		{`["#7"].Cents`, map[orderNumber]wholeOrder{7: paid}},
		{`["1.5"].Cents`, map[float64]wholeOrder{1.5: paid}},
		{`["a"].Cents`, map[any]wholeOrder{"a": paid}},
		{"Order.Cents", struct {
			Order wholeOrder `json:",embed"`
		}{paid}},
		{`Orders["a"].Cents`, struct {
			Orders map[string]wholeOrder `json:",embed"`
		}{map[string]wholeOrder{"a": paid}}},
		{"Lines", struct{ Lines []string }{}},
		{"Note", struct{ Note *string }{}},
		{"Paid", struct {
			Paid time.Time `json:"paid,omitempty"` // omitempty leaves out no struct
		}{}},
	}
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustPut(t, c, "order", storedOrder)
		for way, patch := range waysToPatch {
			for _, tc := range cases {
				err := patch(t.Context(), c, tc.patch)
				if !errors.Is(err, client.ErrInvalid) {
					t.Fatalf("%s of %#v: %v", way, tc.patch, err)
				}
				wantRefusedPatch(t, c, err, "the field "+tc.field+" of", "omitzero")
			}
		}
	})
}

func TestStructThatSendsOnlyWhatIsSetIsAPatch(t *testing.T) {
	circle := &linkedChange{Status: "paid"}
	circle.linkedChange = circle
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		for _, tc := range []struct {
			want  string
			patch any
		}{
			{`{"status":"paid"}`, orderChange{Status: "paid", hidden: 0}},
			{`{"cents":0}`, &orderChange{Cents: new(int64(0))}},
			{`{"cents":0}`, map[string]any{"cents": 0, "note": nil}},
			{`{"n":1e999}`, map[string]any{"n": json.Number("1e999")}},
			{`{"Lines":[]}`, struct{ Lines []string }{[]string{}}},
			{`{"lines":[{"status":"","cents":0}]}`, map[string]any{"lines": []wholeOrder{{}}}}, // an array is replaced as a whole
			{`{"Status":"paid"}`, circle},
			{`{"cents":0}`, struct {
				Rest map[string]int `json:",embed"`
			}{map[string]int{"cents": 0}}},
			{`{"status":"paid","cents":5}`, struct {
				wholeOrder
				Amount int `json:"cents"` // it hides the embedded field
			}{wholeOrder{Status: "paid"}, 5}},
		} {
			mustPut(t, c, "order", "{}")
			if r, err := c.Patch(t.Context(), "order", tc.patch); err != nil || string(r.Value) != tc.want {
				t.Errorf("got %s, %v; want %s", r.Value, err, tc.want)
			}
		}
	})
}

func TestPatchOfAnElementKeepsTheArray(t *testing.T) {
	element := json.RawMessage(`{"status":"paid","lines":{"0":{"picked":true}}}`)
	for _, prefix := range []string{"", "app/"} {
		testnet.Run(t, "prefix "+prefix, func(t *testing.T) {
			_, whole := nodeAndClient(t, client.Config{})
			c := withOptionalPrefix(whole, prefix)
			mustPut(t, c, "order", storedOrder)
			for way, patch := range waysToPatch {
				err := patch(t.Context(), c, element)
				wantRefusedPatch(t, c, err, `"/lines"`, "send the whole new array")
				failed, ok := errors.AsType[*client.TxnFailedError](err)
				if way == "Patch" && !errors.Is(err, client.ErrReplacesArray) ||
					way != "Patch" && (!ok || failed.Failed[0].Code != api.FailedReplacesArray || failed.Failed[0].Field != "/lines") {
					t.Errorf("%s: %#v", way, err)
				}
			}
			for range 2 { // the second answer is the stored one
				_, err := c.Patch(t.Context(), "order", element, client.IdempotencyKey("pick"))
				wantRefusedPatch(t, c, err, `"/lines"`)
			}

			meant := client.NewTxn().Patch("order", map[string]any{"lines": nil}).Patch("order", element).Get("order")
			r, err := c.Transact(t.Context(), meant)
			if err != nil || string(r.Results[2].Value) != `{"status":"paid","cents":1950,"lines":{"0":{"picked":true}}}` {
				t.Errorf("the remedy gives %+v, %v", r, err)
			}
		})
	}
}
