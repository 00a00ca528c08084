package trycmd

import "testing"

func TestOwnCommand(t *testing.T) {
	for program, want := range map[string]string{
		"ringkv":                               "ringkv",
		"/usr/bin/ringkv":                      "ringkv",
		"/tmp/go-build123/b001/exe/ringkv":     "go run ./cmd/ringkv",
		"/var/cache/go-build/3f/3f1c-d/ringkv": "go run ./cmd/ringkv",
	} {
		if got := ownCommand(program, false); got != want {
			t.Errorf("%s: %q, want %q", program, got, want)
		}
	}
}

func TestOwnCommandRepeatsTrimPath(t *testing.T) {
	for program, want := range map[string]string{
		"/usr/bin/ringkv":                  "ringkv",
		"/tmp/go-build123/b001/exe/ringkv": "go run -trimpath ./cmd/ringkv",
	} {
		if got := ownCommand(program, true); got != want {
			t.Errorf("%s: %q, want %q", program, got, want)
		}
	}
}
