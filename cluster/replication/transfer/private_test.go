package transfer

import (
	"os"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
)

func TestReceivedFileIsPrivate(t *testing.T) {
	f, err := newDir(t, worker.Normal).create(0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.discard()
	info, err := os.Stat(f.path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode()&0o077 != 0 {
		t.Errorf("the file has mode %v", info.Mode())
	}
}
