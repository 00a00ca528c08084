//go:build unix

package redis_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

func clientNames(hot api.Hot) (names []string) {
	for _, c := range hot.Clients {
		names = append(names, c.Name)
	}
	return slices.Sorted(slices.Values(names))
}

// The first node answers for the clients of the others, so their names have travelled between nodes.
func TestClientsNameThemselves(t *testing.T) {
	inCluster(t, withTokens(), func(c *testCluster) {
		shop := c.newProgram("shop")
		time.Sleep(11 * time.Second)
		for _, name := range []string{"checkout", "a\x1b[2J \xff", strings.Repeat("x", 1000)} {
			c.send(1, shop.token, "GET", "/v1/kv/k", "", "Ringkv-Client", name)
		}
		shop.conns[1].run("CLIENT SETNAME cart → +OK")
		shop.conns[1].do("GET k")
		shop.conns[2].do("HELLO 2 SETNAME " + strings.Repeat("y", 1000))
		shop.conns[2].do("GET k")
		want := []string{
			"shop", "shop (a?[2J??)", "shop (cart)", "shop (checkout)",
			"shop (" + strings.Repeat("x", 64) + ")", "shop (" + strings.Repeat("y", 64) + ")",
		}
		if got := clientNames(c.hot(operator)); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestSlowLineHasOnlyAValidTraceParent(t *testing.T) {
	const ids = "5c1e0a7d93b24f68a1d7c0e4b8f2936a-7d3f19c2e5a8b604"
	inSlowScene(t, func(s *slowScene) {
		pool := s.nodes[0].Memory().Clients
		for sent, logged := range map[string]string{
			"00-" + ids + "-01":                                "00-" + ids + "-01",
			"01-" + ids + "-00-later":                          "01-" + ids + "-00",
			"00-" + ids + "-01-later":                          "",
			"01-" + ids + "-001":                               "",
			"ff-" + ids + "-01":                                "",
			"00-" + strings.ToUpper(ids) + "-01":               "",
			"00-" + strings.Repeat("0", 32) + ids[32:] + "-01": "",
			"00-" + ids[:33] + strings.Repeat("0", 16) + "-01": "",
			"private": "",
		} {
			pool.Add(pool.Size())
			time.AfterFunc(700*time.Millisecond, func() { pool.Add(-pool.Size()) })
			w := s.send(0, s.app.token, "PUT", "/v1/kv/k", strings.Repeat("v", 70_000), "traceparent", sent)
			want := fmt.Sprintf(" status=%d\n", w.Code)
			if logged != "" {
				want = " traceparent=" + logged + "\n"
			}
			if got := s.log.Take(); w.Code >= 300 || !strings.HasSuffix(got, want) {
				t.Errorf("%q: status %d, and the log has %q", sent, w.Code, got)
			}
			time.Sleep(2 * time.Second)
		}
	})
}
