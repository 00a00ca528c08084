package formation

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/meta"
)

func TestVotesAreKept(t *testing.T) {
	dir := t.TempDir()
	if r, err := loadRecord(dir); err != nil || !reflect.DeepEqual(r, bootstrap.Record{}) {
		t.Errorf("a new node has promised %+v, %v", r, err)
	}
	s, err := meta.Bootstrap("<c>", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err != nil {
		t.Fatal(err)
	}
	want := bootstrap.Record{Promised: bootstrap.Ballot{Round: 3, UUID: "v"}, Accepted: bootstrap.Ballot{Round: 2, UUID: "u"}, State: s}
	if err := saveRecord(dir, want); err != nil {
		t.Fatal(err)
	}
	if r, err := loadRecord(dir); err != nil || !reflect.DeepEqual(r, want) {
		t.Errorf("got %+v, %v, want %+v", r, err, want)
	}
	path := filepath.Join(dir, recordFile)
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(string(b), `"round":3`, `"round":1`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadRecord(dir); err == nil || !strings.Contains(err.Error(), "empty "+dir) {
		t.Errorf("a damaged record: %v", err)
	}
}
