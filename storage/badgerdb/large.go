package badgerdb

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// Some older builds took several commits for a large batch. They stored it in the file LARGE first, and set phaseLarge until all of these
// commits were durable.
//
// The file is [magic], then for each write [deleted u8][key length uvarint][key][value length uvarint][value], then the CRC-32C of that
// as u32 BE. Each key appears once.
const (
	largeName  = "LARGE"
	largeMagic = "RKVLRG01"
)

// finishLarge repeats the large batch that a crash has interrupted.
func (e *Engine) finishLarge() error {
	path := filepath.Join(e.dir, largeName)
	b, err := e.fs.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	writes, ok := decodeLarge(b)
	if !ok {
		return corrupt(path, 0, "missing or damaged, while its contents were being written")
	}
	if err := e.commit(writes); err != nil {
		return err
	}
	if err := e.Sync(); err != nil {
		return err
	}
	return e.fs.Remove(path)
}

func decodeLarge(b []byte) (writes []engine.Write, ok bool) {
	body, ok := unseal(b, largeMagic)
	d := codec.NewDecoder(body)
	for len(d.Rest) > 0 && d.Err == nil {
		writes = append(writes, engine.Write{Deleted: d.Bool(), Key: d.Bytes(), Value: d.Bytes()})
	}
	return writes, ok && d.Err == nil
}
