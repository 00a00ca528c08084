package server_test

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/testnet"
)

// If many records expire at once, their entries stay until the partition has deleted them.
func TestExpiredRecordsShortenNoPage(t *testing.T) {
	for name, prefix := range map[string]string{"all partitions": "a/", "one partition": "a/{t}/"} {
		t.Run(name, func(t *testing.T) {
			testnet.Virtual(t, func(t *testing.T) {
				s := newIndexServer(t)
				s.create("x", `{"prefix":"`+prefix+`","fields":[{"field":"/n","type":"number"}]}`)
				target := "/v1/kv/" + url.PathEscape(prefix)
				s.want("operator", "PUT", target+"stays", `{"n":1}`, 201, "")
				expiry := time.Now().Add(5 * time.Second)
				for n := range 600 {
					s.want("operator", "PUT", fmt.Sprint(target, n, "?ttl=", time.Until(expiry)), fmt.Sprintf(`{"n":%d}`, -n), 201, "")
				}
				var first string
				for time.Sleep(time.Until(expiry)); first != prefix+"stays"; time.Sleep(10 * time.Millisecond) { // The clock is virtual.
					page := s.page("operator", "x", `{"limit":1}`)
					if len(page.Items) != 1 {
						t.Fatalf("%v after the expiry the page is %+v", time.Since(expiry), page)
					}
					first = string(page.Items[0].Key)
				}
			})
		})
	}
}
