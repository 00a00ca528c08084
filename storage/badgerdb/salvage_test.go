package badgerdb

import (
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// TestDamageStaysInItsBlock flips a bit in a table of values or of deletions. A merge must refuse the table and report it. Salvage must
// then replace it. Only the keys of one block may be wrong, unless the index was damaged.
func TestDamageStaysInItsBlock(t *testing.T) {
	const (
		keys      = 1500
		mostWrong = blockBytes / 16 // no entry is shorter
	)
	rng := rand.New(rand.NewPCG(9, 10))
	someWrong := false
	for round := range 60 {
		e, err := Open(Config{Dir: t.TempDir()})
		must(t, err)
		var values, deletions []engine.Write
		for n := range keys {
			if values = append(values, engine.Write{Key: []byte(modelKey(n)), Value: []byte("v")}); n%2 == 0 {
				deletions = append(deletions, engine.Write{Key: []byte(modelKey(n)), Deleted: true})
			}
		}
		must(t, errors.Join(e.WriteAll(values), e.Compact(), e.WriteAll(deletions)))
		table := e.tables()[round%2]
		at := flipPosition(rng, table, round/2%3)
		flip(t, tablePath(e.dir, table.ID()), at, table.Data[at]^1<<rng.IntN(8))

		if err := e.Compact(); !errors.Is(err, engine.ErrCorrupt) || len(e.DamageFound()) != 1 {
			t.Fatalf("flip at %d: the merge ended with %v, and reported damage %d times", at, err, len(e.DamageFound()))
		}
		must(t, errors.Join(e.Salvage(), e.Compact(), e.Scrub(t.Context(), nil)))
		wrong := wrongKeys(e, keys)
		someWrong = someWrong || wrong > 0
		if inIndex := at >= int(table.UncompressedSize()); wrong > mostWrong && !inIndex || e.tree.lastCommit() != 2 || usedLevels(t, e) != 1 {
			t.Errorf("flip at %d of %d: %d keys are wrong, the last commit is %d", at, table.Size(), wrong, e.tree.lastCommit())
		}
		must(t, e.Close())
	}
	if !someWrong {
		t.Error("no flip had an effect")
	}
}

// flipPosition returns an offset among the entries, in the lengths at the end of a block, or in the list of blocks.
func flipPosition(rng *rand.Rand, t *tableFile, kind int) int {
	blocks := int(t.UncompressedSize())
	switch kind {
	case 0:
		return rng.IntN(blocks)
	case 1:
		return blocks - 1 - rng.IntN(16)
	}
	return blocks + t.IndexSize() - 1 - rng.IntN(100)
}

func flip(t *testing.T, path string, at int, to byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt([]byte{to}, int64(at))
	must(t, errors.Join(err, f.Close()))
}

// wrongKeys counts the keys that are not as they should be: the even ones deleted, the others with their value.
func wrongKeys(e *Engine, keys int) (wrong int) {
	v := e.View()
	defer v.Close()
	for n := range keys {
		value, err := v.Get([]byte(modelKey(n)))
		if n%2 == 0 && !errors.Is(err, engine.ErrNotFound) || n%2 == 1 && string(value) != "v" {
			wrong++
		}
	}
	return wrong
}
