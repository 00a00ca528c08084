package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func entryKey(number int) string { return fmt.Sprintf("j/{7}/%019d", number) }

// TestOrderInOneRequest pays an order, and shows that a retry gets the same number and leaves the stamp alone.
func TestOrderInOneRequest(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		for key, value := range map[string]string{"order/{9}": `{"status":"new","hold":1}`, "acct/{7}": "150", "sku/4": `{"stock":1}`, "j/{7}": "41"} {
			put(t, s, "/v1/kv/"+key, value)
		}
		put(t, s, "/v1/kv/"+entryKey(41), "{}")
		order := post(`{"if":[{"key":"order/{9}","field":"/status","json":"new"}],"then":[
			{"op":"add","key":"acct/{7}","by":-60,"min":0}, {"op":"add","key":"sku/4","field":"/stock","by":-1,"min":0},
			{"op":"patch","key":"order/{9}","json":{"status":"paid","hold":null}},
			{"op":"append","key":"j/{7}","stamp":"at","include":{"balance":"acct/{7}","absent":"x/{7}"},"json":{"order":9}}]}`)
		order.header = []string{"Idempotency-Key: order-9"}
		entry := `{"order":9,"balance":90,"absent":null,"at":"` + time.Now().UTC().Format("2006-01-02T15:04:05.000Z") + `"}`
		for range 2 {
			result := commit(t, s, order).Results[3]
			if string(result.Key) != "j/{7}" || string(result.Value) != "42" {
				t.Errorf("result %+v", result)
			}
			wantValue(t, s, "j/{7}", "42", "Etag: "+result.Version.ETag())
			wantValue(t, s, entryKey(42), entry, "Etag: "+result.Version.ETag(), "Content-Type: application/json")
			time.Sleep(time.Second)
		}
		order.header = nil
		if p := problem(t, "POST", do(t, s, order)); !strings.Contains(p.Detail, `field "/status" of key "order/{9}" is not "new"`) {
			t.Errorf("a second payment: %+v", p)
		}
		wantValue(t, s, "order/{9}", `{"status":"paid"}`)
		wantValue(t, s, entryKey(43), "")
	})
}

func TestAppendsTakeConsecutiveNumbers(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		const entry = `{"op":"append","key":"j/{7}","value":"x","content_type":"text/plain","ttl":"1m"}`
		wantFailure(t, s, api.FailedBound, "below min", entry, `{"op":"add","key":"other","by":-1,"min":0}`)
		for i, result := range commit(t, s, then(strings.Repeat(","+entry, 16)[1:])).Results {
			if string(result.Value) != fmt.Sprint(i+1) {
				t.Errorf("append %d has the number %s", i, result.Value)
			}
			wantValue(t, s, entryKey(i+1), "x", "Content-Type: text/plain")
		}
		time.Sleep(2 * time.Minute)
		wantValue(t, s, entryKey(16), "")

		commit(t, s, post(`{"if":[{"key":"j/{7}","value":"15"}],"then":[`+entry+`,`+entry+`],"else":[{"op":"append","key":"j/{7}","json":17}]}`))
		wantValue(t, s, entryKey(17), "17")
		stamped := `{"then":[{"op":"append","key":"j/{7}","json":{},"stamp":"at"}]}`
		want := `{"at":"` + time.Now().UTC().Format("2006-01-02T15:04:05.000Z") + `"}`
		do(t, s, txnBatchOf([]string{stamped}))
		wantValue(t, s, entryKey(18), want)
	})
}

func TestAppendsThatFail(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		const entry = `{"op":"append","key":"j/{7}","value":"new"}`
		counter := func(value string) string { return `{"op":"put","key":"j/{7}","value":"` + value + `"}` }
		marked := func(value string) string { return managedPut("j/{7}", value, keyformat.AdoptedID.CounterType()) }
		wantFailure(t, s, api.FailedNotANumber, "a key of its own", marked("{}"), entry)
		wantFailure(t, s, api.FailedBound, "is negative", marked("-1"), entry)
		wantFailure(t, s, api.FailedOverflow, "at its maximum", marked("9223372036854775807"), entry)
		for _, value := range []string{"{}", "-1", "0", "500"} {
			wantRefusal(t, s, then(counter(value), entry), api.CodeNotAJournal, `"j/{7}" is no journal`)
		}

		including := func(key string) string {
			return `{"op":"append","key":"j/{7}","json":{},"include":{"v":"{7}` + key + `"}}`
		}
		put(t, s, "/v1/kv/{7}text", "text")
		put(t, s, "/v1/kv/{7}packed", "1", "Content-Encoding: gzip")
		put(t, s, "/v1/kv/{7}deep", nested(128))
		put(t, s, "/v1/kv/{7}full", sized(api.DefaultMaxValueBytes))
		put(t, s, "/v1/kv/{7}large", sized(api.DefaultMaxValueBytes-100))
		wantFailure(t, s, api.FailedNotJSON, "includes", including("text"))
		wantFailure(t, s, api.FailedNotJSON, "content encoding", including("packed"))
		wantFailure(t, s, api.FailedTooLarge, "128 levels", including("deep"))
		wantFailure(t, s, api.FailedTooLarge, "size of a value", including("full"))
		if w := do(t, s, then(strings.Repeat(","+including("large"), 9)[1:])); w.Code != http.StatusRequestEntityTooLarge {
			t.Errorf("9 MiB of included values: status %d: %s", w.Code, w.Body)
		}

		put(t, s, "/v1/kv/"+entryKey(1), "old")
		wantFailure(t, s, api.FailedExists, "save and delete the entries above the counter", entry)
		wantValue(t, s, "j/{7}", "")
		commit(t, s, then(counter("1"), entry))
		wantValue(t, s, entryKey(1), "old")
		wantValue(t, s, entryKey(2), "new")
	})
}
