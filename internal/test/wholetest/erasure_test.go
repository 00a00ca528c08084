//go:build unix

package wholetest

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/tier"
)

// The wait of docs/erasure.md outlasts the records of transactions and of idempotency keys, so a new node receives no deleted value.
// TestErasure in cmd/ringkv/systemtest follows the other steps.
func TestErasureAfterADay(t *testing.T) {
	tier.Search(t)
	tier.NoRace(t)
	const beforeRestart, stillStored, wait = 2 * time.Hour, 23 * time.Hour, 25 * time.Hour
	erased, kept := []byte("a value that is erased"), []byte("a value that stays")
	runScript(t, quick(shape{nodes: 1, replicas: 1, partitions: 1}), func(w *world) {
		w.logInFiles = true
		if w.form(); !w.makeWhole() {
			return
		}
		old := w.nodes[0]
		read := func(idempotencyKey string) []byte {
			txn := client.NewTxn().Get("person").Add("reads", 1)
			if idempotencyKey != "" {
				txn.IdempotencyKey(idempotencyKey)
			}
			res, err := old.admin.Transact(w.within(patience), txn)
			w.must(err)
			return res.Results[0].Value
		}
		_, err := old.admin.PutMany(w.within(patience), []client.KeyValue{{Key: "person", Value: erased}, {Key: "other", Value: kept}})
		w.must(err)
		read("request")
		read("")
		w.must(old.admin.Delete(w.within(patience), "person"))

		// No client writes in this time. It must count all the same, in spite of the restart.
		w.pass(beforeRestart)
		w.stopNodes(old)
		w.start(old)
		w.pass(stillStored - beforeRestart)
		if !bytes.Equal(read("request"), erased) {
			w.fail("the response has expired within %v", stillStored)
		}
		w.pass(wait - stillStored)

		spare := w.join()
		if !w.makeWhole() {
			return
		}
		old.removed, w.changed = true, true
		if w.tell(old); !w.makeWhole() {
			return
		}
		w.stopNodes(spare)
		if len(w.filesWith(old.disk.dir, erased)) == 0 || len(w.filesWith(spare.disk.dir, kept)) == 0 {
			w.fail("the search misses values")
		}
		if files := w.filesWith(spare.disk.dir, erased); len(files) > 0 {
			w.fail("the deleted value is in %v", files)
		}
	})
}

// filesWith returns the files below dir that contain text.
func (w *world) filesWith(dir string, text []byte) (files []string) {
	w.must(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, text) {
			files = append(files, path)
		}
		return err
	}))
	return files
}
