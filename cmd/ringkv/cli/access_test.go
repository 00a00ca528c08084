package cli

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
)

func TestTokenOfTheEnvironment(t *testing.T) {
	const token = "rkv-0123456789abcdefghijklmnopqrstuvwxyz"
	a := App{Env: []string{TokenVariable + "=" + token + "\n"}}
	if _, got, err := a.Credentials(); err != nil || got != token {
		t.Errorf("with a line feed: %q, %v", got, err)
	}
	for _, variable := range []string{TokenVariable + "=" + token + "\nmore", Variable("token-file") + "=" + token} {
		a := App{Env: []string{variable}}
		if _, err := a.NewClient(client.Config{Nodes: []string{"127.0.0.1:1"}}); err == nil || strings.Contains(err.Error(), token) {
			t.Errorf("%q: %v", variable, err)
		}
	}
}
