package badgerdb_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/test/enginetest"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDir); dir != "" {
		childMain(dir)
	}
	if err := flag.Set("rapid.checks", "5"); err != nil { // every commit syncs
		panic(err)
	}
	defer tier.AllowGarbage()()
	goleak.VerifyTestMain(m)
}

func config(dir string) badgerdb.Config { return badgerdb.Config{Dir: dir} }

// fixture is an enginetest.Fixture with a directory. A crash continues with a copy that is taken while the engine is open.
type fixture struct {
	root    string
	crashes int
	removed map[string][]byte // the tables at the last Open, which compactions may have removed since
}

func (f *fixture) dir() string { return filepath.Join(f.root, fmt.Sprint(f.crashes)) }

func (f *fixture) Open() (engine.Engine, error) {
	f.removed = make(map[string][]byte)
	tables, _ := filepath.Glob(filepath.Join(f.dir(), "*.sst"))
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		f.removed[filepath.Base(path)] = b
	}
	return badgerdb.OpenSmall(f.dir())
}

func (f *fixture) Crash(e engine.Engine) error {
	from := f.dir()
	f.crashes++
	thaw := e.(*badgerdb.Engine).Freeze()
	err := copyDir(from, f.dir())
	thaw()
	return errors.Join(err, e.Close())
}

// PowerCut is Crash with all that the engine does not sync: removed tables are back, and a new table and manifest are torn.
func (f *fixture) PowerCut(e engine.Engine) error {
	err := f.Crash(e)
	f.removed["999999.sst"], f.removed["MANIFEST.tmp"] = []byte("torn"), []byte("Bdgr")
	for name, b := range f.removed {
		if _, gone := os.Stat(filepath.Join(f.dir(), name)); gone != nil {
			err = errors.Join(err, os.WriteFile(filepath.Join(f.dir(), name), b, 0o600))
		}
	}
	return err
}

func (f *fixture) Remove() { _ = os.RemoveAll(f.root) }

func TestConformance(t *testing.T) {
	enginetest.Run(t, func(t *testing.T) enginetest.Fixture { return &fixture{root: t.TempDir()} })
}
