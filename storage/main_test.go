package storage_test

import (
	"flag"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) {
	if err := flag.Set("rapid.checks", "30"); err != nil {
		panic(err)
	}
	defer tier.AllowGarbage()()
	goleak.VerifyTestMain(m)
}
