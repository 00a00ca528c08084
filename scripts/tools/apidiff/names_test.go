package main

import (
	"go/types"
	"slices"
	"strings"
	"testing"
)

func TestNewNames(t *testing.T) {
	const (
		item  = "type Item struct{ Key string }\n"
		wider = "type Item struct{ Key, New string }\nfunc (*Item) Size() {}\n"
		alias = "import x \"x\"\ntype Item = x.Item"
		embed = "import x \"x\"\ntype Box struct{ *x.Item }"
	)
	for _, c := range []struct {
		name       string
		old, today string // of package store
		imported   string // the path of package x, which has item in the release and wider today
		want       string
	}{
		{name: "no change", old: item, today: item},
		{name: "a removal", old: wider, today: item},
		{name: "unexported names", old: item, today: "type Item struct{ Key, n string }\nfunc (Item) m() {}\ntype t struct{ A int }"},
		{name: "declarations", today: "const C = 1\nvar V int\nfunc F() {}", want: "store.C store.F store.V"},
		{name: "a value of a released type", old: "type K int", today: "type K int\nconst A K = 1\nvar V K", want: "store.V"},
		{name: "a value of a new type", today: "type K int\nconst A K = 1", want: "store.A store.K"},
		{name: "a value of an unexported type", old: "type k int", today: "type k int\nconst A k = 1", want: "store.A"},
		{name: "a type stands for its members", today: wider, want: "store.Item"},
		{name: "a field and a method", old: item, today: wider, want: "store.Item.New store.Item.Size"},
		{name: "a method of an interface", old: "type I interface{ m() }", today: "type I interface{ m(); M() }", want: "store.I.M"},
		{name: "a generic type", old: "type G[T any] struct{}", today: "type G[T any] struct{}\nfunc (G[T]) M() {}", want: "store.G.M"},
		{
			name: "promoted from an unexported type", old: item, want: "store.Item.A store.Item.M",
			today: "type Item struct{ Key string; base }\ntype base struct{ A int; *base }\nfunc (base) M() {}",
		},
		{name: "an alias of an internal type", old: alias, today: alias, imported: "m/internal/x", want: "store.Item.New store.Item.Size"},
		{name: "an embedded internal type", old: embed, today: embed, imported: "m/internal/x", want: "store.Box.New store.Box.Size"},
		{name: "a move to an internal package", old: wider, today: alias, imported: "m/internal/x"},
		{name: "an alias of an importable type", old: alias, today: alias, imported: "m/api"},
		{name: "an embedded importable type", old: embed, today: embed, imported: "m/api"},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := func(source, imported string) map[string]*types.Package {
				var x *types.Package
				if c.imported != "" {
					x = check(t, c.imported, imported, nil)
				}
				return map[string]*types.Package{"m/store": check(t, "m/store", source, x)}
			}
			if got := strings.Join(newNames("m", store(c.old, item), store(c.today, wider)), " "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestPackagesThatMayGrow(t *testing.T) {
	today := make(map[string]*types.Package)
	for _, path := range []string{"m/api", "m/api/client", "m/api/client/clienttest", "m/api/clients", "m/api/server", "m/cluster", "m/cluster/sim"} {
		today[path] = check(t, path, "func F() {}", nil)
	}
	if got, want := newNames("m", nil, today), []string{"api/clients", "api/server", "cluster"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestListOfNewNames(t *testing.T) {
	for _, c := range []struct {
		name, list string
		want       []string // a part of each problem
	}{
		{"listed", "# comment\n\nstore.Item.New # users set it\n", nil},
		{"not listed", "# store.Item.New # users set it\n", []string{"store.Item.New is newly exported"}},
		{"no reason", "store.Item.New\n", []string{"no reason for store.Item.New"}},
		{"an empty reason", "store.Item.New # \n", []string{"no reason for store.Item.New"}},
		{"a released type covers no new field", "store.Item # all of it", []string{"put it under internal/, unexport it", "lists store.Item,"}},
	} {
		if got := checkNewNames([]string{"store.Item.New"}, c.list); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
