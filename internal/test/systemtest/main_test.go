package systemtest

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) {
	tier.Overlap(3)
	debug.SetGCPercent(400) // the clients allocate much and keep little
	os.Exit(fleet.Main(m))
}
