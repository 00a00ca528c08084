package client_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/tier"
)

func TestMain(m *testing.M) {
	tier.Overlap(6)
	goleak.VerifyTestMain(m)
}
