package measure

import (
	"os"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

func TestMain(m *testing.M) { os.Exit(fleet.Main(m)) }
