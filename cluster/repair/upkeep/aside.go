package upkeep

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/layout"
)

// releaseDamaged removes the damaged tables that the engine has set aside in dir, and returns their names. It keeps all of them while one
// may have the only copy of a key.
//
// The order of the three looks matters. The engine records a loss before it sets the table aside, and an installation stores its marker
// before it has the loss forgotten.
func releaseDamaged(dir string, tables *badgerdb.Engine) (removed []string, err error) {
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if len(files) == 0 || len(tables.Lost()) > 0 || installing(tables) {
		return nil, err
	}
	for _, f := range files {
		if filepath.Ext(f.Name()) != ".sst" {
			continue
		}
		if err := os.Remove(filepath.Join(dir, f.Name())); err != nil {
			return removed, err
		}
		removed = append(removed, f.Name())
	}
	return removed, nil
}

// installing reports whether the tables may have a replica of which only a part is installed. An installation that is given up leaves the
// marker of a deletion.
func installing(tables *badgerdb.Engine) bool {
	v := tables.View()
	defer v.Close()
	ids, err := layout.Partitions(v)
	for _, p := range ids {
		if marker, err := layout.ReadMarker(v, p); err != nil || marker.Kind != layout.NoMarker {
			return true
		}
	}
	return err != nil
}
