package offline_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/tmpfs"
)

func TestMain(m *testing.M) {
	tmpfs.Use()
	defer tier.AllowGarbage()()
	m.Run()
}
