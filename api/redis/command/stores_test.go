package command_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/redis/command"
)

func TestStores(t *testing.T) {
	specs := command.All()
	for want, lines := range map[bool]string{
		true: "set k nx;set k 1 ex 9;set k 1 keepttl;setex k 9 1;psetex k 9 1;mset k 1;hset k f 1;hmset k f 1;sadd k m;zadd k 1 nx;zadd k ch 1 m",
		false: "get k;set k 1 nx;set k 1 ex 9 XX;set k 1 get;setnx k 1;getset k 1;msetnx k 1;hsetnx k f 1;incr k;del k;expire k 9;" +
			"zadd k nx 1 m;zadd k xx 1 m;zadd k gt 1 m;zadd k lt 1 m;zadd k ch incr 1 m;zincrby k 1 m",
	} {
		for line := range strings.SplitSeq(lines, ";") {
			args := bytes.Fields([]byte(line))
			spec := specs[slices.IndexFunc(specs, func(s command.Spec) bool { return s.Name == string(args[0]) })]
			if spec.Stores(args) != want {
				t.Errorf("%s: Stores is not %v", line, want)
			}
		}
	}
}
