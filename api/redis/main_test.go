package redis_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/test/tmpfs"
)

func TestMain(m *testing.M) {
	tmpfs.Use()
	m.Run()
}
