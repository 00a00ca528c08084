package server_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/txn"
)

func wantEarlierStatus(t *testing.T, s http.Handler, c call, key string, want int) {
	t.Helper()
	c.header = []string{"Idempotency-Key: " + key}
	w := do(t, s, c)
	var p api.Problem
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != http.StatusUnprocessableEntity {
		t.Fatalf("%s: status %d: %s", key, w.Code, w.Body)
	}
	says := "earlier request has finished and may have taken effect"
	if want != 0 {
		says = fmt.Sprint("earlier request has finished with status ", want)
	}
	if p.EarlierStatus != want || !strings.Contains(p.Detail, says) || p.Outcome != api.Aborted {
		t.Errorf("%s: want the earlier status %d: %s", key, want, w.Body)
	}
}

func TestReusedKeyNamesTheEarlierStatus(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		put := func(value string, header ...string) call {
			return call{method: "PUT", target: "/v1/kv/a", body: value, header: header}
		}
		transact := func(body string) call { return call{method: "POST", target: "/v1/txn", body: body} }
		lock := func(name string) call {
			return call{method: "POST", target: "/v1/locks/" + name, body: `{"owner":"o"}`}
		}
		guarded := func(time string) call {
			return transact(`{"if":[{"key":"a","exists":true},{"key":"a","exists":false}],"then":[{"op":"put","key":"a","value":"` + time + `"}]}`)
		}
		twoOps := transact(`{"then":[{"op":"get","key":"b"},{"op":"put","key":"c","value":""}]}`)
		for _, c := range []struct {
			name          string
			first, second call
			status, named int
		}{
			{"created", put("1"), put("2"), 201, 201},
			{"replaced", put("1"), twoOps, 200, 200},
			{"refused put", put("1", "If-None-Match: *"), put("2"), 412, 412},
			{"committed", twoOps, put("2"), 200, 200},
			{"committed, then a lock", twoOps, lock("l"), 200, 200},
			{"else", transact(`{"if":[{"key":"a","exists":false}],"then":[],"else":[]}`), twoOps, 200, 200},
			{"bound", transact(`{"then":[{"op":"add","key":"a","by":-9,"min":0}]}`), twoOps, 412, 412},
			{"second condition", guarded("10:00"), guarded("10:01"), 412, 412},
			{"deleted", call{method: "DELETE", target: "/v1/kv/a"}, put("2"), 204, 204},
			{"lock", lock("l1"), lock("l2"), 201, 201},
			{"lock, then a put", lock("l3"), put("2"), 201, 0},
		} {
			(&onceCall{key: c.name, call: c.first, status: c.status}).run(t, s)
			wantEarlierStatus(t, s, c.second, c.name, c.named)
		}
	})
}

// The question for the earlier outcome fails, so the answer has no earlier status.
func TestReusedKeyWhoseOutcomeCannotBeRecalled(t *testing.T) {
	txns := answering(nil, txn.ErrIdempotencyKeyReused)
	txns.recall = txn.ErrUnavailable
	s := newServer(t, server.Config{}, newFakeStore(), server.WithTransactor(txns))
	wantEarlierStatus(t, s, call{method: "POST", target: "/v1/txn", body: oneGet}, "k", 0)
}
