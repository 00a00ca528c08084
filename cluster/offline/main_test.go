package offline_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/tier"
)

func TestMain(m *testing.M) {
	defer tier.AllowGarbage()()
	m.Run()
}
