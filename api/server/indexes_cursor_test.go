package server_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// withPosition returns the cursor of a query with another position, and with a right checksum.
func withPosition(t *testing.T, cursor string, position byte) string {
	t.Helper()
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil {
		t.Fatal(err)
	}
	const header = 10 // The version, the flags and the ID of the index come first.
	d := codec.NewDecoder(b[header:])
	low, high := d.Bytes(), d.Bytes()
	b = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(b[:header:header], low), high), []byte{position})
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, codec.Checksum(b)))
}

// A service passes cursors to browsers, and repeats its query so that each seller gets only its own records.
func TestEditedCursorStaysWithinItsQuery(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t).withOrders()
		for _, c := range []struct {
			reverse  bool
			position byte
			want     string
		}{{false, 0, "432"}, {false, 0xff, ""}, {true, 0xff, "234"}, {true, 0, ""}} {
			query := fmt.Sprintf(`{"equal":["a"],"reverse":%t`, c.reverse)
			cursor := withPosition(t, s.page("read", "x", query+`,"limit":1}`).NextCursor, c.position)
			if got := s.numbers(query + `,"cursor":"` + cursor + `"}`); got != c.want {
				t.Errorf("%+v: got the records %q", c, got)
			}
		}
	})
}
