package gossip

import (
	"errors"
	"testing"

	"github.com/hashicorp/memberlist"
	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

func drawMeta(t *rapid.T) Meta {
	m := Meta{
		Node:  ring.NodeID(rapid.Uint32().Draw(t, "node")),
		Epoch: rapid.Uint64().Draw(t, "epoch"),
		HTTP:  rapid.StringN(0, 40, 130).Draw(t, "http"),
		Peer:  rapid.StringN(0, 40, 130).Draw(t, "peer"),
		Name:  rapid.StringN(0, 40, 130).Draw(t, "name"),

		LowDisk:  rapid.Bool().Draw(t, "crowded"),
		FullDisk: rapid.Bool().Draw(t, "full"), TightDisk: rapid.Bool().Draw(t, "tight"),
		Security: rapid.StringN(0, 20, 50).Draw(t, "security"),
	}
	copy(m.Cluster[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "cluster"))
	copy(m.UUID[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "uuid"))
	return m
}

func TestMetaRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		m := drawMeta(t)
		b, err := m.append(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decodeMeta(b); err != nil || got != m {
			t.Fatalf("%+v came back as %+v, %v", m, got, err)
		}
		if got, err := decodeMeta(append(b, "of a later version"...)); err != nil || got != m {
			t.Fatalf("with trailing bytes: %+v, %v", got, err)
		}
		first := len(b) - len(m.Security) - 1 // as the first versions send it
		plain := m
		plain.Security = ""
		if got, err := decodeMeta(b[:first]); err != nil || got != plain {
			t.Fatalf("from the first versions: %+v, %v", got, err)
		}
		cut := rapid.IntRange(0, first-1).Draw(t, "cut")
		if got, err := decodeMeta(b[:cut]); !errors.Is(err, errMalformed) {
			t.Fatalf("%d of %d bytes: %+v, %v", cut, len(b), got, err)
		}
	})
}

func FuzzDecodeMeta(f *testing.F) {
	b, err := Meta{Node: 3, Epoch: 300, HTTP: "127.0.0.1:8080", Peer: "127.0.0.1:7947", Name: "n1"}.append(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add(append(append(b[:len(b)-1:len(b)-1], 0x80, 4), make([]byte, 512)...)) // with a Security of 512 bytes
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil {
			return
		}
		again, err := m.append(nil)
		if errors.Is(err, ErrMetaTooLarge) {
			return
		}
		if len(b) >= memberlist.MetaMaxSize && len(again)+len(m.Security) >= memberlist.MetaMaxSize-1 {
			if got, _ := decodeMeta(again); got.Security == "" {
				m.Security = "" // it is left out if it does not fit
			}
		}
		if got, err := decodeMeta(again); err != nil || got != m || len(again) > len(b)+1 { // the first versions lack one length
			t.Fatalf("%x decodes to %+v, encoded as %x, decoded to %+v, %v", b, m, again, got, err)
		}
	})
}
