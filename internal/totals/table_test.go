package totals_test

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/totals"
)

// bySellerPlan groups by /seller, and totals /n and /note.
func bySellerPlan() *totals.Plan {
	plan, err := totals.NewPlan(totals.Spec{
		GroupBy: []fieldindex.Field{{Pointer: "/seller", Type: fieldindex.Text}},
		Of:      []fieldindex.Field{{Pointer: "/n", Type: fieldindex.Decimal}, {Pointer: "/note", Type: fieldindex.Text}},
	})
	if err != nil {
		panic(err)
	}
	return plan
}

func tableOf(plan *totals.Plan, values ...string) (*totals.Table, error) {
	table, row := plan.NewTable(), plan.NewRow()
	for i, value := range values {
		row.Read([]byte(value), "")
		if err := table.Add(fmt.Append(nil, i), row); err != nil {
			return nil, err
		}
	}
	return table, nil
}

// TestSumsAreExact splits numbers among nodes, and compares the merged sum with fractions. Many are near the limits of 64 bits.
func TestSumsAreExact(t *testing.T) {
	number := rapid.OneOf(
		rapid.StringMatching(`-?(0|[1-9][0-9]{0,5})\.[0-9]{2}`),
		rapid.StringMatching(`-?[59][079]{15,19}(e-?[0-3])?`),
		rapid.StringMatching(`-?[1-9][0-9]{0,49}\.[0-9]{1,50}e[+-]?[0-8]?[0-9]{1,2}`),
	)
	plan := bySellerPlan()
	seed.Check(t, func(t *rapid.T) {
		merged, want := plan.NewTable(), new(big.Rat)
		for _, part := range rapid.SliceOfN(rapid.SliceOfN(number, 1, 40), 1, 4).Draw(t, "parts") {
			var values []string
			for _, text := range part {
				n, _ := new(big.Rat).SetString(text)
				want.Add(want, n)
				values = append(values, `{"n":`+text+`}`)
			}
			table, err := tableOf(plan, values...)
			if err != nil || merged.Merge(table.Append(nil)) != nil {
				t.Fatalf("%q cannot be merged: %v", values, err)
			}
		}
		sum := slices.Collect(merged.Groups())[0].Of[0].Sum
		if got, ok := new(big.Rat).SetString(string(sum)); !ok || got.Cmp(want) != 0 {
			t.Fatalf("the sum is %s, want %s", sum, want)
		}
	})
}

func TestLongTextsStayWholeAndApart(t *testing.T) {
	plan, long := bySellerPlan(), strings.Repeat("x", 300)
	record := func(end string) string { return fmt.Sprintf(`{"seller":"%s","note":"%[1]s"}`, long+end) }
	part, err := tableOf(plan, record("a"), record("b"), record(`\u0061`))
	merged := plan.NewTable()
	if err != nil || merged.Merge(part.Append(nil)) != nil || merged.Merge(part.Append(nil)) != nil {
		t.Fatal(err)
	}
	var got []string
	for g := range merged.Groups() {
		got = append(got, strings.ReplaceAll(fmt.Sprintf("%s %d %s", g.By[0], g.Count, g.Of[1].Max), long, "…"))
	}
	if slices.Sort(got); !slices.Equal(got, []string{`"…a" 4 "…a"`, `"…b" 2 "…b"`}) {
		t.Errorf("the groups are %q", got)
	}
}

func TestMergedPartsHaveTheSameLimits(t *testing.T) {
	plan := bySellerPlan()
	for want, size := range map[error]struct{ groups, bytes int }{totals.ErrTooManyGroups: {6000, 1}, totals.ErrTooLarge: {3, 1 << 20}} {
		merged := plan.NewTable()
		var err error
		for node := range 2 {
			values := make([]string, size.groups)
			for i := range values {
				values[i] = fmt.Sprintf(`{"seller":"%d %d%s"}`, node, i, strings.Repeat("x", size.bytes))
			}
			part, partErr := tableOf(plan, values...)
			if partErr != nil || err != nil {
				t.Fatal(partErr, err)
			}
			err = merged.Merge(part.Append(nil))
		}
		if !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", size, err, want)
		}
	}
}

// FuzzMerge shows that Merge survives any bytes, and that the groups it accepts can be printed.
func FuzzMerge(f *testing.F) {
	plan := bySellerPlan()
	table, _ := tableOf(plan, `{"seller":"a","n":"-1.5","note":"x"}`, `{"n":1e900}`, `no JSON`)
	f.Add(table.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		merged := plan.NewTable()
		if merged.Merge(b) != nil {
			return
		}
		for g := range merged.Groups() {
			if len(g.By) != 1 || len(g.Of) != 2 {
				t.Fatalf("%x has the group %+v", b, g)
			}
		}
	})
}
