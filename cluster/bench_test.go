package cluster

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/keys"
)

// led returns a key whose partition the member called name leads, as n knows.
func led(b *testing.B, n *Node, name string) (key []byte) {
	b.Helper()
	eventually(b, func() error {
		for i := range 100 {
			key = fmt.Appendf(nil, "key%d", i)
			if place, err := n.members.Locate(key); err == nil && place.Leader == name {
				return nil
			}
		}
		return fmt.Errorf("%s leads nothing yet", name)
	})
	return key
}

// onBoth runs a benchmark with a key that the asked node leads, and with one that another node leads.
func onBoth(b *testing.B, request func(n *Node, key []byte) error) {
	tc := clusterOnSockets(b)
	c := tc.config("n1")
	c.Replicas = 1
	n1 := start(b, c)
	ready(b, n1)
	c = tc.config("n2")
	c.Join = []string{n1.gossip.Addr()}
	ready(b, start(b, c))
	for name, leader := range map[string]string{"local": "n1", "forwarded": "n2"} {
		b.Run(name, func(b *testing.B) {
			key := led(b, n1, leader)
			if _, _, err := n1.Write(b.Context(), keys.Write{Key: key, Value: make([]byte, 100)}); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				if err := request(n1, key); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkGet(b *testing.B) {
	onBoth(b, func(n *Node, key []byte) error {
		_, err := n.Get(b.Context(), key, false)
		return err
	})
}

func BenchmarkWrite(b *testing.B) {
	value := make([]byte, 100)
	onBoth(b, func(n *Node, key []byte) error {
		_, _, err := n.Write(b.Context(), keys.Write{Key: key, Value: value})
		return err
	})
}
