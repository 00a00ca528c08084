package importfile_test

import (
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/importfile"
)

// repeated yields one byte without an end, and counts.
type repeated struct {
	b    byte
	read int
}

func (r *repeated) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = r.b
	}
	r.read += len(p)
	return len(p), nil
}

// TestLongRowIsRefusedAtOnce shows that neither the bytes read nor the memory depend on the length of a row.
func TestLongRowIsRefusedAtOnce(t *testing.T) {
	const (
		mib  = 1 << 20
		long = "longer than 8 MiB"
	)
	for name, test := range map[string]struct {
		begin string
		then  byte
		says  string
		read  int
	}{
		"separators":  {"key,value\n", ',', "the row has more than 65536 cells", mib},
		"cell":        {"key,value\na,", 'x', long, 9 * mib},
		"quoted cell": {"key,value\na,\"", 'x', long, 9 * mib},
		"line":        {`{"key":"a","value":"1"}` + "\n" + `{"value":"`, 'x', long, 9 * mib},
		"Consul":      {"[\n" + `{"key":"a","flags":0,"value":"`, 'A', long, 9 * mib},
		"etcd":        {`{"kvs":[` + "\n" + `{"key":"YQ==","value":"`, 'A', long, 9 * mib},
	} {
		var (
			before, after runtime.MemStats
			last          error
		)
		rest := &repeated{b: test.then}
		runtime.ReadMemStats(&before)
		for _, err := range importfile.New(io.MultiReader(strings.NewReader(test.begin), io.LimitReader(rest, 300*mib)), "").Rows() {
			last = err
		}
		runtime.ReadMemStats(&after)
		if last == nil || !strings.HasPrefix(last.Error(), "line 2: ") || !strings.Contains(last.Error(), test.says) {
			t.Errorf("%s: %v", name, last)
		}
		allocated := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s: %d KiB read, %d MiB allocated", name, rest.read>>10, allocated/mib)
		if rest.read > test.read || allocated > 64*mib {
			t.Errorf("%s: too much", name)
		}
	}
}
