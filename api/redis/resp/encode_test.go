package resp_test

import (
	"testing"

	"github.com/ringkv/ringkv/api/redis/resp"
)

func TestEncoding(t *testing.T) {
	a, one := resp.BulkString("a"), resp.Integer(1)
	for _, c := range []struct {
		value        resp.Value
		resp2, resp3 string
	}{
		{resp.Null(), "$-1\r\n", "_\r\n"},
		{resp.NullArray(), "*-1\r\n", "_\r\n"},
		{resp.Simple("OK"), "+OK\r\n", "+OK\r\n"},
		{resp.Error("ERR a\r\n+OK"), "-ERR a  +OK\r\n", "-ERR a  +OK\r\n"},
		{resp.Integer(-1 << 63), ":-9223372036854775808\r\n", ":-9223372036854775808\r\n"},
		{resp.Bulk(nil), "$0\r\n\r\n", "$0\r\n\r\n"},
		{resp.Text([]byte("a")), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"},
		{resp.Array(a, resp.Null()), "*2\r\n$1\r\na\r\n$-1\r\n", "*2\r\n$1\r\na\r\n_\r\n"},
		{resp.Set(a), "*1\r\n$1\r\na\r\n", "~1\r\n$1\r\na\r\n"},
		{resp.Map(a, one), "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"},
	} {
		for version, want := range map[resp.Version]string{resp.RESP2: c.resp2, resp.RESP3: c.resp3} {
			if got := c.value.Append(nil, version); string(got) != want || len(got) > c.value.MaxLen() {
				t.Errorf("RESP%d: got %q, want %q in at most %d bytes", version, got, want, c.value.MaxLen())
			}
		}
	}
}
