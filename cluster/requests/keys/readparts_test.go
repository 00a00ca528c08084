package keys

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/storage/command"
)

func TestPartsOnTheWire(t *testing.T) {
	parts := []command.PartKeys{{Partition: 258, Keys: [][]byte{[]byte("a"), []byte("b")}}, {Partition: 3, Keys: [][]byte{[]byte("c")}}}
	request := encodeParts(0, parts)
	if got, err := decodeParts(request[2:]); hex.EncodeToString(request) != "00008202020161016203010163" || !reflect.DeepEqual(got, parts) {
		t.Errorf("request %x is decoded as %v, %v", request, got, err)
	}
	sets := []*command.ReadSet{nil, {Revision: 5, LastRemoval: 2, Items: []command.ReadItem{{Version: 4, Value: []byte("v")}}}}
	answer := encodeSets(sets)
	if got, err := decodeSets(answer); hex.EncodeToString(answer) != "000705020104017600" || !reflect.DeepEqual(got, sets) {
		t.Errorf("answer %x is decoded as %v, %v", answer, got, err)
	}
}

func FuzzParts(f *testing.F) {
	f.Add(encodeParts(0, []command.PartKeys{{Partition: 258, Keys: [][]byte{[]byte("a")}}})[2:])
	f.Add(encodeSets([]*command.ReadSet{nil, {Revision: 5}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if parts, err := decodeParts(b); err == nil {
			if again, err := decodeParts(encodeParts(0, parts)[2:]); !reflect.DeepEqual(again, parts) {
				t.Errorf("%v became %v, %v", parts, again, err)
			}
		}
		if sets, err := decodeSets(b); err == nil {
			if again, err := decodeSets(encodeSets(sets)); !reflect.DeepEqual(again, sets) {
				t.Errorf("%v became %v, %v", sets, again, err)
			}
		}
	})
}

// A part of a message must not pass for one with fewer keys or items.
func TestCutPartsAreRefused(t *testing.T) {
	request := encodeParts(0, []command.PartKeys{{Partition: 258, Keys: [][]byte{[]byte("a"), []byte("b")}}})[2:]
	for n := 1; n < len(request); n++ {
		if parts, err := decodeParts(request[:n]); err == nil {
			t.Errorf("%x is decoded as %v", request[:n], parts)
		}
	}
	answer := encodeSets([]*command.ReadSet{{Revision: 5, Items: []command.ReadItem{{Version: 4, Value: []byte("v")}}}})
	for n := 2; n < len(answer); n++ {
		for _, cut := range [][]byte{answer[:n], append([]byte{byte(n - 1)}, answer[1:n]...)} { // the message, and the set within it
			if sets, err := decodeSets(cut); err == nil {
				t.Errorf("%x is decoded as %v", cut, sets)
			}
		}
	}
}
