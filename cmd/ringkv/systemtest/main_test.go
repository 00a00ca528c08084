package systemtest

import (
	"os"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

func TestMain(m *testing.M) {
	tier.Overlap(3)
	os.Exit(fleet.Main(m))
}
