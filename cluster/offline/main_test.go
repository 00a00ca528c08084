package offline_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/test/tmpfs"
	"github.com/ringkv/ringkv/internal/tier"
)

func TestMain(m *testing.M) {
	tmpfs.Use()
	defer tier.AllowGarbage()()
	m.Run()
}
