package keyformat_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/keyformat"
)

func TestIsDefinitionKey(t *testing.T) {
	for key, want := range map[string]bool{
		"a/group/journals": true, "/group/journals": true, "\xff/group/journals": true,
		"group/journals": false, "a/subgroup/journals": false, "a/group/journals/": false, "a/group/ended": false, "": false,
	} {
		if got := keyformat.IsDefinitionKey([]byte(key)); got != want {
			t.Errorf("%q: got %t", key, got)
		}
	}
}

func TestGroupAt(t *testing.T) {
	const positions = "shop/points/at/"
	for name, c := range map[string]struct {
		contentType, value string
		want               keyformat.Group // without Positions; the zero value stands for no group
		unparsed           bool
	}{
		"of 0.9.0": {value: "../../ledger/", want: keyformat.Group{Journals: "shop/ledger/", State: keyformat.Active}},
		"with effects": {
			contentType: keyformat.TypeGroup, value: `{"id":"7","journals":"../../../j/","effects":["../sum"],"state":"deleting"}`,
			want: keyformat.Group{Journals: "j/", Effects: []string{"shop/points/sum"}, ID: "7", State: keyformat.Deleting},
		},
		"without effects": {
			contentType: keyformat.TypeGroup, value: `{"id":"7","journals":"../j/","effects":[],"state":"of a later build"}`,
			want: keyformat.Group{Journals: "shop/points/j/", Effects: []string{}, ID: "7", State: "of a later build"},
		},
		"a text":           {value: "all about journals"},
		"an empty value":   {},
		"a folder inside":  {value: "ledger/"},
		"no folder":        {value: "../ledger"},
		"too long":         {value: strings.Repeat("../", 5000)},
		"a counter":        {contentType: keyformat.AdoptedID.CounterType(), value: "3"},
		"no JSON":          {contentType: keyformat.TypeGroup, value: "../../ledger/", unparsed: true},
		"without journals": {contentType: keyformat.TypeGroup, value: `{"id":"7","state":"active"}`, unparsed: true},
	} {
		listed := c.unparsed || c.want.Journals != ""
		if listed {
			c.want.Positions = positions
		}
		got, ok, err := keyformat.GroupAt(positions+keyformat.GroupJournals, c.contentType, []byte(c.value))
		if !reflect.DeepEqual(got, c.want) || ok != listed || errors.As(err, new(*keyformat.DefinitionError)) != c.unparsed {
			t.Errorf("%s: got %+v, %t, %v, want %+v", name, got, ok, err, c.want)
		}
	}
}
