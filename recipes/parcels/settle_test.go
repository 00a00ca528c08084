package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
)

func TestSettlementIsExact(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		for i, p := range []struct{ customer, price, state, at string }{
			{"c7", " 0.10", delivered, "2026-12-01T00:00:00Z"},
			{"c7", " 0.20", delivered, "2026-12-31T23:59:59Z"},
			{"c7", "", delivered, "2026-12-15T00:00:00Z"},
			{"c7", " 1", delivered, "2026-11-30T23:59:59Z"},
			{"c7", " 2", delivered, "2027-01-01T00:00:00Z"},
			{"c7", " 4", "loaded", "2026-12-15T00:00:00Z"},
			{"c8", " 100.00", delivered, "2026-12-15T00:00:00Z"},
			{"ö", "", delivered, "2026-12-15T00:00:00Z"},
		} {
			d.do(fmt.Sprintf("create %d %s HAM 2999-01-01T00:00:00Z%s", i, p.customer, p.price))
			d.inGo().do(fmt.Sprintf("scan %d s1 %s BRE %s", i, p.state, p.at))
		}
		const want = `{"customer":"c7","parcels":3,"priced":2,"sum":0.3}
{"customer":"c8","parcels":1,"priced":1,"sum":100}
{"customer":"ö","parcels":1,"priced":0,"sum":0}
`
		if got := d.do("settle 2026-12", "settle 2026-10", "!settle 2026-13", "!settle 2026-1", "!"+creation+" 4,90"); got != want {
			t.Errorf("the settlement is\n%s\nwant\n%s", got, want)
		}

		d.write(client.NewTxn().Patch("parcels/{0}", map[string]any{"price": "0,10"}))
		out, err := d.try(t.Context(), "settle 2026-12")
		refused := errors.Is(err, client.ErrMisfits) || errors.Is(err, errRefused)
		if out != "" || !refused || !strings.Contains(err.Error(), "parcels/{0}") {
			t.Errorf("with a damaged price the settlement is %q: %v", out, err)
		}
	})
}
