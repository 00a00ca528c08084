package server_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/test/tmpfs"
)

func TestMain(m *testing.M) {
	tmpfs.Use()
	goleak.VerifyTestMain(m)
}
