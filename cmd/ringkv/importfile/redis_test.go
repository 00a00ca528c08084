package importfile_test

import (
	"strings"
	"testing"
)

func TestRowsOfRedisTools(t *testing.T) {
	for _, text := range []string{
		`{"db":0,"key":"k","ttl":-1,"type":"string","value":"30"}`,
		`{"db":0.0,"key":"k","ttl":-1.0,"type":"string","value":"30"}`,
		`[{"key":"k","ttl":"-1","value":"30"}]`,
		`{"key":"k","type":"price","db":7,"value":"30"}`,
		`{"key":"k","type":"string","expiration":null,"value":"30"}`,
		`{"key":"k","type":"set","value":"30"}`,
		`{"key":"k","type":"list","value":30}`,
		`{"key":"k","type":"hash","db":"users","value":"30"}`,
		`{"key":"k","type":"string","db":"users","value":"30"}`,
		"key,value,ttl\nk,30,-1\n",
		"REDIS2030 export\nkey,value\nk,30\n",
	} {
		if rows, _, err := read(text, ""); err != nil || len(rows) != 1 || rows[0] != `"k"="30"` {
			t.Errorf("%s: %q, %v", text, rows, err)
		}
	}
	for text, want := range map[string]string{
		`{"db":0,"key":"k","ttl":3600,"type":"hash","value":{"tea":"2"}}`:             `type "hash" would become a string`,
		`[{"Key":"k","Type":"ZSET","Value":"a"}]`:                                     `type "zset" would become a string`,
		`{"key":"k","ttl":-1,"type":"set","value":["a"]}`:                             `type "set" would become a string`,
		`{"db":0,"key":"k","type":"list","value":["a"]}`:                              `type "list" would become a string`,
		`{"db":1,"key":"k","type":"string","value":"30"}`:                             "from Redis database 1",
		`{"key":"k","type":"string","value":"1","expiration":"2030-01-01T00:00:00Z"}`: `lose its "expiration"`,
		`{"key":"k","ttl":-2,"value":"30"}`:                                           "is no duration",
	} {
		if rows, _, err := read(text, ""); err != nil || len(rows) != 1 || !strings.Contains(rows[0], want) {
			t.Errorf("%s: %q, %v; want %s", text, rows, err, want)
		}
	}
}

func TestFilesOfRedisNameTheWayIn(t *testing.T) {
	for _, text := range []string{
		"REDIS0009\xfa\x09redis-ver", "REDIS0012", "VALKEY080\xfa\x0avalkey-ver", "*2\r\n$6\r\nSELECT\r\n", "#TS:1700000000\r\n*2\r\n$6\r\nSELECT\r\n",
		"file appendonly.aof.1.base.rdb seq 1 type b\n",
	} {
		if rows, _, err := read(text, ""); len(rows) > 0 || err == nil || !strings.Contains(err.Error(), "ringkv import redis://") {
			t.Errorf("%q: %q, %v", text, rows, err)
		}
	}
}
