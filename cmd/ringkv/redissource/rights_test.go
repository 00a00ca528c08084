package redissource

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

func TestLimitedTokenImportsAllOrNothing(t *testing.T) {
	r, f := startRedis(t), fleet.New(t, 1)
	f.Nodes[0].Secured, f.Extra = true, []string{"--partitions", "2"}
	f.StartAll()
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	command := "import --ca " + file(f.Ringkv("ca")) + " --token-file " + file(f.Ringkv("token", "create", "shop", "--write", "shop/")) + " "
	table := file("key,value\nshop/1,a\nshop/2,b\nshop/3,c\nother,d\n")
	r.do("MSET", "shop/1", "a", "shop/2", "b", "shop/3", "c")
	r.do("SELECT", 1)
	r.do("SET", "shop/1", "d")
	expect(f, command+r.url, 1, "nothing was written", `"write" for "ringkv-redis-db/1/shop/1"`)
	expect(f, command+r.url+"/0 --if-absent", 1, "nothing was written", `"read" for "shop/`)
	expect(f, command+table, 1, "nothing was written", `"write" for "other"`)
	expectEmpty(f)
	expect(f, command+r.url+"/0", 0, "imported 3 keys")
	expect(f, command+table+" --prefix shop/", 0, "imported 4 keys")
}
