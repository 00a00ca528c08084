package systemtest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestShapesRefuseTheSame sends the same requests to one partition and to 64. A program that works with one must still work after a
// switchover, so one partition must not accept a request merely because all its keys are together.
func TestShapesRefuseTheSame(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InBothShapes(t, func(t *testing.T) {
		f := fleet.New(t, 1)
		f.OpenRedisPorts()
		c := f.StartAll()
		for i := range 9 {
			if _, err := c.Put(t.Context(), fmt.Sprint("{big}/", i), []byte(strings.Repeat("v", 1<<20))); err != nil {
				t.Fatal(err)
			}
		}
		cluster, err := c.Cluster(t.Context())
		if err != nil || (cluster.Partitions == 1) != strings.HasSuffix(t.Name(), "/one-partition") {
			t.Fatalf("%d partitions, %v", cluster.Partitions, err)
		}
		t.Run("HTTP", func(t *testing.T) { wantHTTPRefusals(t, f, cluster.Partitions) })
		t.Run("Redis", func(t *testing.T) { wantRedisRefusals(t, f) })
		t.Run("SDK", func(t *testing.T) { wantSDKRefusals(t, c) })
	})
}

// repeated returns n copies of text, each with its number in place of "#".
func repeated(n int, text, separator string) string {
	copies := make([]string, n)
	for i := range copies {
		copies[i] = strings.ReplaceAll(text, "#", strconv.Itoa(i))
	}
	return strings.Join(copies, separator)
}

func wantHTTPRefusals(t *testing.T, f *fleet.Fleet, partitions int) {
	then := func(n int, op string) string { return `{"then":[` + repeated(n, op, ",") + `]}` }
	branches := func(runs, other string) string {
		return `{"if":[{"key":"no","exists":false}],"then":[` + runs + `],"else":[` + other + `]}`
	}
	// The one difference, which depends on the stored values: one of several participants reads for both branches before it knows which runs.
	bothBranches := 413
	if partitions == 1 {
		bothBranches = 200
	}
	const (
		txn      = "POST /v1/txn"
		put      = `{"op":"put","key":"k#","value":"v"}`
		getBig   = `{"op":"get","key":"{big}/#"}`
		needsTag = "complete {tag}"
	)
	putBig := `{"op":"put","key":"k#","value":"` + strings.Repeat("v", 1<<20) + `"}`
	for _, c := range []struct {
		name, route, body string
		status            int
		text              string
	}{
		{"list with a tag", txn, then(1, `{"op":"list","prefix":"{a}/"}`), 200, ""},
		{"list without a tag", txn, then(1, `{"op":"list","prefix":"a/"}`), 400, needsTag},
		{"list of all keys", txn, then(1, `{"op":"list","prefix":""}`), 400, "prefix"},
		{"list with an open tag", txn, then(1, `{"op":"list","prefix":"{a"}`), 400, needsTag},
		{"list with an empty tag", txn, then(1, `{"op":"list","prefix":"{}/{a}/"}`), 400, needsTag},
		{"list with tags only in its bounds", txn, then(1, `{"op":"list","prefix":"a/","start":"a/{1}/a","end":"a/{1}/b"}`), 400, needsTag},
		{"delete without a tag", txn, then(1, `{"op":"delete","prefix":"a/"}`), 400, needsTag},
		{"count without a tag", txn, `{"if":[{"prefix":"a/","count":{"max":0}}],"then":[]}`, 400, needsTag},
		{"range in a branch that does not run", txn, `{"if":[{"key":"no","exists":false}],"then":[],"else":[{"op":"list","prefix":"a/"}]}`, 400, needsTag},
		{"range in a batch", "POST /v1/batch/txn", `{"txns":[{"txn":` + then(1, `{"op":"list","prefix":"a/"}`) + `}]}`, 200, needsTag},
		{"range behind a write in it", txn, then(1, `{"op":"put","key":"{a}/1","value":""},{"op":"list","prefix":"{a}/"}`), 400, "before it"},
		{"bound with another tag", txn, then(1, `{"op":"delete","prefix":"{a}/","end":"{b}/"}`), 400, "end"},
		{"append without a tag", txn, then(1, `{"op":"append","key":"log","value":""}`), 400, needsTag},
		{"include with the tag", txn, then(1, `{"op":"add","key":"n{a}","by":1},{"op":"append","key":"j{a}","json":{},"include":{"n":"n{a}"}}`), 200, ""},
		{"include with another tag", txn, then(1, `{"op":"append","key":"j{a}","json":{},"include":{"n":"n{b}"}}`), 400, "of the journal"},
		{"include without a tag", txn, then(1, `{"op":"append","key":"j{a}","json":{},"include":{"n":"n"}}`), 400, "of the journal"},
		{"16 ranges", txn, then(16, `{"op":"list","prefix":"{#}/"}`), 200, ""},
		{"17 ranges", txn, then(17, `{"op":"list","prefix":"{#}/"}`), 413, ""},
		{"128 appends", txn, then(128, `{"op":"append","key":"j{#}","value":""}`), 200, ""},
		{"129 appends", txn, then(129, `{"op":"append","key":"j{#}","value":""}`), 413, ""},
		{"1,024 operations", txn, then(1024, put), 200, ""},
		{"1,025 operations", txn, then(1025, put), 413, ""},
		{"9 MiB of writes", txn, then(9, putBig), 413, ""},
		{"7 MiB of reads", txn, then(7, getBig), 200, ""},
		{"9 MiB of reads in a tag", txn, then(9, getBig), 413, ""},
		{"9 MiB in conditions", txn, `{"if":[` + repeated(9, `{"key":"{big}/#","exists":true}`, ",") + `],"then":[` + put + `]}`, 200, ""},
		{"failure in a branch that does not run", txn, branches(put, `{"op":"add","key":"{big}/0","by":1},{"op":"touch","key":"no","ttl":"1h"}`), 200, ""},
		{"3 MiB of reads in each branch", txn, branches(put+","+repeated(3, getBig, ","), repeated(3, getBig, ",")), 200, ""},
		{"5 MiB of reads in each branch", txn, branches(put+","+repeated(5, getBig, ","), repeated(5, getBig, ",")), bothBranches, ""},
		{"protocol 3pc", txn, `{"protocol":"3pc","then":[` + repeated(8, put, ",") + `]}`, 200, ""},
		{"protocol 1pc", txn, `{"protocol":"1pc","then":[` + put + `]}`, 400, "protocol"},
		{"batch of 1,025", "POST /v1/batch", `{"ops":[` + repeated(1025, put, ",") + `]}`, 413, ""},
		{"batch of 9 MiB", "POST /v1/batch", `{"ops":[` + repeated(9, putBig, ",") + `]}`, 413, ""},
		{"snapshot without a tag", "GET /v1/kv?prefix=a/&consistency=snapshot", "", 200, ""},
		{"snapshot with folders", "GET /v1/kv?prefix=a/&consistency=snapshot&delimiter=/", "", 400, "delimiter"},
	} {
		method, path, _ := strings.Cut(c.route, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, f.Nodes[0].URL(path), strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		res, err := f.Nodes[0].HTTPClient(fleet.Patience).Do(req)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != c.status || !strings.Contains(string(body), c.text) {
			t.Errorf("%s: %d %.300s, %v; want %d and %q", c.name, res.StatusCode, body, err, c.status, c.text)
		}
	}
}

func wantRedisRefusals(t *testing.T, f *fleet.Fleet) {
	for _, c := range []struct{ name, command, reply string }{
		{"MSET of 512 keys", "MSET " + repeated(512, "r# v", " "), "+OK"},
		{"MSET of 513 keys", "MSET " + repeated(513, "r# v", " "), "-ERR"},
		{"MGET of 2,000 keys", "MGET " + repeated(2000, "r#", " "), "*2000"},
		{"MGET of 9 MiB", "MGET " + repeated(9, "{big}/#", " "), "-ERR"},
		{"SUNION of 513 keys", "SUNION " + repeated(513, "s#", " "), "-ERR"},
		{"RENAME to another tag", "RENAME r0 {b}r0", "+OK"},
		{"script with 512 keys", "EVAL " + setMany(512) + " 0", "$-1"},
		{"script with 513 keys", "EVAL " + setMany(513) + " 0", "-ERR"},
		{"script that lists keys", "EVAL return(redis.call('KEYS','r*')) 0", "-ERR"},
		{"script that scans", "EVAL return(redis.call('SCAN','0')) 0", "-ERR"},
		{"script that counts keys", "EVAL return(redis.call('DBSIZE')) 0", "-ERR"},
	} {
		if reply := redisReply(f, f.Nodes[0].Redis, c.command); !strings.HasPrefix(reply, c.reply) {
			t.Errorf("%s: %.200q, want %q", c.name, reply, c.reply)
		}
	}
}

// setMany returns a script without spaces that writes n keys, which it does not declare.
func setMany(n int) string { return repeated(n, "redis.call('SET','lua#','v')", ";") }

func wantSDKRefusals(t *testing.T, c *client.Client) {
	ctx := t.Context()
	listed := c.Txn(ctx, func(tx *client.Tx) error {
		_, err := tx.List(ctx, client.Range{Prefix: "a/"}, 1)
		return err
	})
	_, trimmed := c.Trim(ctx, "log", client.TrimOptions{Keep: 1, NoConsumers: true})
	_, deleted := c.DeleteJournal(ctx, "log", client.DeleteJournalOptions{NoConsumers: true})
	for name, err := range map[string]error{"Tx.List": listed, "Trim": trimmed, "DeleteJournal": deleted} {
		if !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "{tag}") {
			t.Errorf("%s without a tag: %v, want ErrInvalid", name, err)
		}
	}
}

// TestTooFewPartitions adds a fourth node to a cluster with one partition. Commands and the dashboard must name the way out, and all stays well.
func TestTooFewPartitions(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	const (
		guide = " docs/change-partitions.md"
		note  = "With --partitions 1 and --replicas 3, only 3 of 4 nodes can hold data."
	)
	f := fleet.New(t, 4)
	f.Extra = []string{"--partitions", "1"}
	f.StartReady(0, 1, 2)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 3)
	wantNote := func(want bool, head string, args ...string) {
		t.Helper()
		out := strings.Join(strings.Fields(f.Ringkv(args...)), " ")
		if strings.Contains(out, head+note) != want || strings.Contains(out, guide) != want || strings.Contains(out, "1 partitions") {
			t.Errorf("ringkv %s, want a note: %v\n%s", strings.Join(args, " "), want, out)
		}
	}
	wantNote(false, "", "status")
	wantNote(false, "", "ring")
	wantNote(true, "note: ", "plan", "--add", "n4")
	wantNote(true, `"note":"`, "plan", "--add", "n4", "--json")

	f.StartReady(3)
	f.Eventually("all is well with four nodes", func() bool {
		h, err := c.Health(t.Context())
		return err == nil && h.State == api.HealthOK && strings.Contains(fmt.Sprint(h.Checks), "4 of 4 answer")
	})
	wantNote(true, "note: ", "status", "--check")
	wantNote(true, `"state":"ok","summary":"`, "status", "--json")

	tab := browser.New(t).Open(t, pageURL(f.Nodes[0], "now"), browser.Look{Width: 1400, Height: 900})
	tab.UntilText(note)
	tab.Until("three whole bands", `[...document.querySelectorAll("svg.ring .cell")].filter(c => c.getBBox().width > 200).length === 3`)
}
