//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/command"
)

const errCounter = `-ERR "ledger/{7}" is a journal's counter: use append, or "ringkv journal delete"`

func TestNoCommandAndNoRouteChangesACounter(t *testing.T) {
	inCluster(t, settings{nodes: 3, flush: true}, func(c *testCluster) {
		c.http("POST", api.PathTxn, `{"then":[{"op":"append","key":"ledger/{7}","value":"5"}]}`)
		stored := func() string { return c.http("GET", api.PathKV+"?prefix=ledger/", "").Body.String() }
		before := stored()
		for node := range c.nodes { // one leads the partition, and the others forward
			r := c.dial(node)
			r.run("SET other 1 → +OK")
			for _, line := range []string{
				"SET K 0", "SET K 0 KEEPTTL", "MSET a 1 K 0", "GETSET K 0", "GETDEL K", "DEL other K", "UNLINK K", "INCR K", "DECRBY K 1",
				"INCRBYFLOAT K 1", "EXPIRE K 1", "EXPIRE K 0", "GETEX K EX 1", "RENAME K b", "RENAME other K",
				"EVAL 1 K | redis.call('set', 'a', '1') return redis.call('incr', KEYS[1])", "FLUSHDB",
			} {
				r.run(strings.Replace(line, " K", " "+journalKey, 1) + " → " + errCounter)
			}
			r.run("MULTI → +OK", "SET a 1 → +QUEUED", "DEL "+journalKey+" → +QUEUED", "EXEC → -…", "EXISTS a b → :0", "EXISTS other → :1")
			r.pipeline("SET c 1 → +OK", "INCR "+journalKey+" → "+errCounter, "INCR c → :2") // the others of a pipeline do not suffer
			for _, spec := range command.All() {
				arguments := max(spec.Arity, -spec.Arity)
				if spec.Access(make(command.Args, arguments))&command.Writes != 0 {
					r.do(spec.Name + " " + journalKey + strings.Repeat(" 1", arguments-2))
					r.do(spec.Name + strings.Repeat(" "+journalKey, arguments-1))
				}
			}
			for _, op := range []string{`"put","value":"0"`, `"delete"`} {
				body := `{"ops":[{"op":` + op + `,"key":"` + journalKey + `"}]}`
				if w := c.send(node, operator, "POST", api.PathBatch, body); !strings.Contains(w.Body.String(), "is a journal's counter") {
					t.Errorf("%s at node %d: %d %s", body, node, w.Code, w.Body)
				}
			}
		}
		time.Sleep(time.Minute) // for TTLs
		if after := stored(); after != before {
			t.Errorf("the journal was %s, and is %s", before, after)
		}
	})
}

// The position comes last, after more keys than one page has.
func TestFlushRefusesBeforeItDeletes(t *testing.T) {
	inCluster(t, settings{nodes: 1, flush: true}, func(c *testCluster) {
		r := c.dial(0)
		for page := range 5 {
			line := "MSET"
			for i := range 250 {
				line += fmt.Sprintf(" a%d-%d 1", page, i)
			}
			r.run(line + " → +OK")
		}
		c.http("POST", api.PathTxn, `{"managed":true,"then":[{"op":"put","key":"z","value":"1@0","content_type":"application/vnd.ringkv.position"}]}`)
		r.run(`FLUSHDB → -ERR "z" is a key of a consumer group…`, "DBSIZE → :1251")
		r.run("SELECT 1 → +OK", "SET a 1 → +OK", "FLUSHDB → +OK", "DBSIZE → :0", "SELECT 0 → +OK")
		c.http("POST", api.PathTxn, `{"managed":true,"then":[{"op":"delete","key":"z"}]}`)
		r.run("FLUSHDB → +OK", "DBSIZE → :0")
	})
}
