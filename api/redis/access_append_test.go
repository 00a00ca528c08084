//go:build unix

package redis_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/command"
)

// The counter of a journal, and its entries: a number and a document.
const (
	journalKey    = "ledger/{7}"
	numberEntry   = journalKey + "/0000000000000000001"
	documentEntry = journalKey + "/0000000000000000002"
)

// changesOf returns operations that change a key, or may.
func changesOf(key string) (ops []string) {
	for _, op := range []string{
		`"put","key":"K","value":"0"`, `"delete","key":"K"`, `"delete","prefix":"K"`, `"touch","key":"K","ttl":"1s"`, `"add","key":"K","by":1`,
		`"add","key":"K","field":"/n","by":1`, `"patch","key":"K","json":{"n":0}`, `"append","key":"K","value":"","ttl":"1s"`,
	} {
		ops = append(ops, `{"op":`+strings.Replace(op, "K", key, 1)+"}")
	}
	if key != journalKey {
		ops = append(ops, `{"op":"append","key":"`+key+`","value":""}`)
	}
	return ops
}

// changeByEveryRoute sends requests that would change key to each route of the server. A new route gets them too.
func (c *testCluster) changeByEveryRoute(token, key string) {
	bodies := []string{"", `{"n":0}`}
	for _, op := range changesOf(key) {
		bodies = append(bodies, `{"ops":[`+op+`]}`, `{"then":[`+op+`]}`, `{"txns":[{"txn":{"then":[`+op+`]}}]}`,
			`{"if":[{"key":"`+key+`","exists":false}],"then":[],"else":[`+op+`]}`)
	}
	for _, route := range c.nodes[0].server.Routes() {
		method, path, _ := strings.Cut(route, " ")
		if method == http.MethodGet || method == http.MethodHead { // some never end
			continue
		}
		path = strings.NewReplacer("{key}", key, "{name}", key, "{id}", "1").Replace(path)
		for i, body := range bodies {
			c.send(0, token, method, path, body)
			c.send(0, token, method, path, body, api.HeaderIdempotencyKey, fmt.Sprint(route, key, i))
		}
	}
}

// changeByEveryCommand sends each command of the Redis port with key in every position, and returns how many of them write.
func changeByEveryCommand(r *client, key string) (writing int) {
	for _, spec := range command.All() {
		arguments := max(spec.Arity, -spec.Arity)
		if spec.Access(make(command.Args, arguments))&command.Writes == 0 {
			r.do(spec.Name + strings.Repeat(" "+key, arguments-1))
			continue
		}
		writing++
		line := spec.Name + " " + key + strings.Repeat(" 1", arguments-2)
		checkRight(r, line, false)
	}
	r.run("FLUSHDB → …")
	return writing
}

func TestTokenThatMayOnlyAppendCannotChangeAJournal(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		till := c.newToken(`{"name":"till","append":["ledger/"]}`).Token
		const entries = `{"then":[{"op":"append","key":"ledger/{7}","value":"5"},{"op":"append","key":"ledger/{7}","json":{"n":5}}]}`
		for range 2 {
			if w := c.send(0, till, "POST", api.PathTxn, entries, api.HeaderIdempotencyKey, "first"); w.Code != http.StatusOK {
				t.Fatalf("appends: %d %s", w.Code, w.Body)
			}
		}
		stored := func() string { return c.http("GET", api.PathKV+"?prefix=ledger/", "").Body.String() }
		before := stored()
		if strings.Count(before, `"key"`) != 3 {
			t.Fatalf("want a counter and two entries: %s", before)
		}

		for _, token := range []string{till, c.newToken(`{"name":"shop","append":["ledger/"],"read_all":true,"write":["cart/"]}`).Token} {
			r := c.dialTLS(clientTLS)
			r.run("AUTH " + token + " → +OK")
			for _, key := range []string{journalKey, numberEntry, documentEntry} {
				c.changeByEveryRoute(token, key)
				if n := changeByEveryCommand(r, key); n < 30 {
					t.Errorf("only %d commands write", n)
				}
			}
		}
		time.Sleep(time.Minute) // for TTLs
		if after := stored(); after != before {
			t.Errorf("the journal was %s, and is %s", before, after)
		}

		c.changeByEveryRoute(c.newToken(`{"name":"writer","read":["ledger/"],"write":["ledger/"]}`).Token, numberEntry)
		if stored() == before {
			t.Error("the requests change nothing with the permission to write either")
		}
		if tokens := c.http("GET", api.PathTokens, "").Body.String(); strings.Count(tokens, `"append":["ledger/"]`) != 2 {
			t.Errorf("the tokens are %s", tokens)
		}
	})
}
