package worker_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) {
	defer tier.AllowGarbage()()
	goleak.VerifyTestMain(m)
}
