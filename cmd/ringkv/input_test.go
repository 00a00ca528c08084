package main

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func TestImportEndsWithItsContext(t *testing.T) {
	stdin, typed := io.Pipe()
	defer func() { _ = typed.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = io.WriteString(typed, "key,value\na,")
		cancel()
	}()
	root := (&app{App: &cli.App{Stdin: stdin, Stdout: io.Discard, Stderr: io.Discard}}).rootCommand()
	root.SetArgs([]string{"import", "-"})
	if err := root.ExecuteContext(ctx); !errors.Is(err, context.Canceled) || cli.ExitCode(err) != cli.ExitInterrupted {
		t.Fatalf("%v", err)
	}
}

// endless is an input without an end, like /dev/zero. It counts what is read.
type endless struct{ read atomic.Int64 }

func (e *endless) Read(p []byte) (int, error) {
	clear(p)
	e.read.Add(int64(len(p)))
	return len(p), nil
}

// failureOf runs a command that must fail before it needs a node, and returns its error.
func failureOf(t *testing.T, stdin io.Reader, args string) string {
	t.Helper()
	var stderr strings.Builder
	if code := (&app{App: &cli.App{Stdin: stdin, Stdout: io.Discard, Stderr: &stderr}}).main(strings.Fields(args)); code == cli.ExitOK {
		t.Errorf("%s succeeded", args)
	}
	return stderr.String()
}

func TestEndlessInputIsRefused(t *testing.T) {
	for args, want := range map[string]struct {
		bytes int64
		says  string
	}{
		"put k -":         {api.DefaultMaxValueBytes + 1, "standard input"},
		"txn -":           {6*api.MaxTxnBytes + api.MaxTxnItems*(2<<10) + 1, "standard input"},
		"import -":        {256 << 10, "either no text"},
		"backup verify -": {64, "backup"},
	} {
		var in endless
		if text := failureOf(t, &in, args); !strings.Contains(text, want.says) || in.read.Load() > want.bytes {
			t.Errorf("%s read %d bytes, want at most %d: %s", args, in.read.Load(), want.bytes, text)
		}
	}
}

// TestHugeFileIsRefused gives a file of 2 GiB to all that read one.
func TestHugeFileIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	file, err := os.OpenFile("huge", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Truncate(2 << 30); err != nil { // a hole, which takes no space
		t.Fatal(err)
	}
	for args, says := range map[string]string{
		"put k": "2147483648", "txn": "2147483648", "txn huge": "2147483648", "import huge": "either no text", "restore huge": "Nothing was restored",
		"backup verify huge": "huge: ", "serve --config huge": "larger than 1048576 bytes", "ca --secret-file huge": "larger than 65536 bytes",
		"get k --secret-file huge": "larger than 65536 bytes", "get k --token-file huge": "larger than 65536 bytes", "get k --ca huge": "larger than 8388608 bytes",
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		text := failureOf(t, file, args)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !strings.Contains(text, says) || allocated > 16<<20 {
			t.Errorf("%s allocated %d bytes: %s", args, allocated, text)
		}
	}
	if at, err := file.Seek(0, io.SeekCurrent); at != 0 || err != nil {
		t.Errorf("%d bytes of standard input were read: %v", at, err)
	}
}
