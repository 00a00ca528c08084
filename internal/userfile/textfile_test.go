package userfile_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/userfile"
)

func TestDecode(t *testing.T) {
	for name, test := range map[string]struct{ text, want string }{
		"UTF-8":                     {`{"ä":1}`, `{"ä":1}`},
		"empty":                     {"", ""},
		"UTF-8 with a mark":         {"\ufeff{}", "{}"},
		"little-endian UTF-16":      {"\xff\xfe{\x00\xe4\x00\x3d\xd8\x00\xde", "{ä😀"},
		"big-endian UTF-16":         {"\xfe\xff\x00{\x00\xe4\xd8\x3d\xde\x00", "{ä😀"},
		"only a mark":               {"\xff\xfe", ""},
		"invalid UTF-8":             {"a\xfc\ufffd", "a\xfc\ufffd"},
		"invalid UTF-8 with a mark": {"\ufeffa\xfc\ufffd", "a\xfc\ufffd"},
		"long UTF-8":                {strings.Repeat("\ufffd", 5000), strings.Repeat("\ufffd", 5000)},
		"long UTF-16":               {"\xff\xfe" + strings.Repeat("\x3d\xd8\x00\xde", 5000), strings.Repeat("😀", 5000)},
	} {
		if got, err := userfile.Decode([]byte(test.text)); string(got) != test.want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, test.want)
		}
	}
	for name, text := range map[string]string{
		"odd length": "\xff\xfe{\x00}", "lone high surrogate": "\xff\xfe\x3d\xd8", "lone low surrogate": "\xff\xfe\x00\xde{\x00",
	} {
		if got, err := userfile.Decode([]byte(text)); !errors.Is(err, userfile.ErrEncoding) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	for name, text := range map[string]string{
		"little-endian without a mark": "{\x00}\x00", "big-endian without a mark": "\x00{\x00}", "UTF-32": "\xff\xfe\x00\x00{\x00\x00\x00",
	} {
		if got, err := userfile.Decode([]byte(text)); !errors.Is(err, userfile.ErrZeroByte) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestLimit(t *testing.T) {
	const limit = 10
	stream := strings.NewReader(strings.Repeat("x", 100))
	if _, err := userfile.ReadAll(stream, limit); !errors.As(err, new(*userfile.TooLongError)) || stream.Len() != 100-limit-1 {
		t.Errorf("a stream: %v, with %d bytes left", err, stream.Len())
	}

	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("a0123456789"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := userfile.Read(path, limit); err == nil || !strings.Contains(err.Error(), path+": it is larger than 10 bytes") {
		t.Errorf("a path: %v", err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := userfile.ReadAll(f, limit); !errors.As(err, new(*userfile.TooLongError)) {
		t.Errorf("a file: %v", err)
	}
	if at, err := f.Seek(1, io.SeekCurrent); at != 1 || err != nil {
		t.Fatalf("%d bytes of the refused file were read: %v", at-1, err)
	}
	if rest, err := userfile.ReadAll(f, limit); string(rest) != "0123456789" || err != nil {
		t.Errorf("the rest of a file: %q, %v", rest, err)
	}
}

func TestPEM(t *testing.T) {
	const (
		a = "-----BEGIN CERTIFICATE-----\nYQ==\n-----END CERTIFICATE-----\n"
		b = "-----BEGIN CERTIFICATE-----\nYg==\n-----END CERTIFICATE-----\n"
	)
	for name, text := range map[string]string{
		"plain":                     a + b,
		"byte-order marks":          "\ufeff" + a + "\ufeff" + b,
		"UTF-16":                    "\xff\xfe" + strings.Join(strings.Split(a+b, ""), "\x00") + "\x00",
		"line ends of Windows":      strings.ReplaceAll(a+b, "\n", "\r\n"),
		"line ends of old Macs":     strings.ReplaceAll(a+b, "\n", "\r"),
		"indented":                  a + "  " + strings.ReplaceAll(b, "\n", " \n  "),
		"joined without a line end": strings.TrimSpace(a) + strings.TrimSpace(b),
		"with text":                 "subject=CN = a\n" + a + "\n# -----BEGIN CERTIFICATE-----\n" + b,
	} {
		blocks, err := userfile.PEM([]byte(text))
		if err != nil || len(blocks) != 2 || string(blocks[0].Bytes)+string(blocks[1].Bytes) != "ab" {
			t.Errorf("%s: %v, %v", name, blocks, err)
		}
	}
	for name, text := range map[string]string{"cut off": a + b[:33], "changed": a + strings.Replace(b, "Yg", "Y?", 1) + a} {
		if _, err := userfile.PEM([]byte(text)); err == nil || !strings.Contains(err.Error(), "block number 2") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
