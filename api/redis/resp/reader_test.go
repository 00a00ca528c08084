package resp_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/ringkv/ringkv/api/redis/resp"
)

func smallLimits(taken *int64) *resp.Limits {
	return &resp.Limits{Arg: 8, Command: 16, Args: 4, Take: func(n int64) error { *taken += n; return nil }}
}

// readAll describes each command of a source, and how it ends.
func readAll(source io.Reader) string {
	var all []string
	for r := resp.NewReader(source); ; {
		switch c, err := r.Read(smallLimits(new(int64))); {
		case errors.Is(err, resp.ErrProtocol):
			return strings.Join(append(all, "broken"), " ")
		case err != nil:
			return strings.Join(all, " ")
		case c.Skipped != nil:
			all = append(all, fmt.Sprintf("%s(%v)", c.Args, c.Skipped))
		default:
			all = append(all, fmt.Sprintf("%s", c.Args))
		}
	}
}

const get = "*2\r\n$3\r\nGET\r\n$1\r\na\r\n"

var inputs = []struct{ name, input, want string }{
	{"a pipeline", get + get, "[GET a] [GET a]"},
	{"line ends in an argument", "*2\r\n$2\r\n\r\n\r\n$0\r\n\r\n", "[\r\n ]"},
	{"empty commands", "*0\r\n*-1\r\n\r\n\n" + get, "[] [] [] [] [GET a]"},
	{"half a command", get + get[:len(get)-1], "[GET a]"},
	{"plain text", "ping\r\nAUTH a  b\nINFO\r\nquit\r\n", "[ping] [AUTH a b] [INFO] [quit]"},
	{"a web page", "POST / HTTP/1.1\r\n\r\n" + get, "broken"},
	{"a write as plain text", "SET a b\r\n", "broken"},
	{"TLS", "\x16\x03\x01", "broken"},
	{"an endless line", "PING " + strings.Repeat("a", 5000), "broken"},
	{"a long argument", "*3\r\n$1\r\nx\r\n$9\r\n123456789\r\n$1\r\ny\r\n" + get, "[x](an argument is larger than 8 bytes) [GET a]"},
	{"a long name", "*1\r\n$9\r\n123456789\r\n" + get, "[](an argument is larger than 8 bytes) [GET a]"},
	{"a long command", "*3\r\n" + strings.Repeat("$6\r\n123456\r\n", 3) + get, "[123456](the command is larger than 16 bytes) [GET a]"},
	{"many arguments", "*5\r\n" + strings.Repeat("$1\r\nx\r\n", 5) + get, "[x](the command has more than 4 arguments) [GET a]"},
	{"the longest length", "*1\r\n$536870912\r\nx", ""},
	{"a longer one", "*1\r\n$536870913\r\n", "broken"},
	{"a length that overflows", "*18446744073709551617\r\n", "broken"},
	{"a negative length", "*1\r\n$-1\r\n", "broken"},
	{"a wrong length", "*1\r\n$1\r\nab\r\n", "broken"},
	{"a number as argument", "*1\r\n:1\r\n", "broken"},
	{"no carriage return", "*1\n$1\na\n", "broken"},
}

func TestReader(t *testing.T) {
	for _, c := range inputs {
		if got := readAll(strings.NewReader(c.input)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

type countingReader struct {
	io.Reader
	reads int
}

func (r *countingReader) Read(b []byte) (int, error) {
	r.reads++
	return r.Reader.Read(b)
}

// FuzzReader: commands do not depend on how the input arrives, stay within the limits and the memory taken, and encode back to
// themselves. After Ready, Read does not wait.
func FuzzReader(f *testing.F) {
	for _, c := range inputs {
		f.Add([]byte(c.input))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		if whole, single := readAll(bytes.NewReader(input)), readAll(iotest.OneByteReader(bytes.NewReader(input))); whole != single {
			t.Fatalf("at once %q, byte by byte %q", whole, single)
		}
		source := &countingReader{Reader: bytes.NewReader(input)}
		for r := resp.NewReader(source); ; {
			ready, reads, taken := r.Ready(), source.reads, int64(0)
			c, err := r.Read(smallLimits(&taken))
			if ready && source.reads != reads {
				t.Fatal("a command that was ready has read from the source")
			}
			if err != nil {
				return
			}
			behindName := len(bytes.Join(c.Args[min(1, len(c.Args)):], nil))
			if size := len(bytes.Join(c.Args, nil)); size > 16 || len(c.Args) > 4 || c.Memory != taken || int64(behindName) > taken {
				t.Fatalf("%q with %d bytes of memory, of which %d were taken", c.Args, c.Memory, taken)
			}
			var args []resp.Value
			for _, arg := range c.Args {
				args = append(args, resp.Bulk(arg))
			}
			if again := readAll(bytes.NewReader(resp.Array(args...).Append(nil, resp.RESP2))); again != fmt.Sprintf("%s", c.Args) {
				t.Fatalf("%q was read back as %q", c.Args, again)
			}
		}
	})
}
