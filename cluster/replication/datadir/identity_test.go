package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/rot"
)

// A flipped bit in the identity file is detected, or changes nothing. A sector of zeros is detected.
func TestIdentityDetectsBitFlips(t *testing.T) {
	dir := t.TempDir()
	want := Identity{UUID: "0f0e1d2c-3b4a-4596-8778-695a4b3c2d1e", Name: "n1", ClusterID: "9a8b7c6d-5e4f-4031-a213-041526374859", Node: 17}
	if err := want.Save(dir); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, identityFile)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir, "n1"); err != nil || got != want {
		t.Fatalf("%+v, %v", got, err)
	}
	refused := 0
	for i := range whole {
		for bit := range 8 {
			b := append([]byte(nil), whole...)
			b[i] ^= 1 << bit
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := Load(dir, "")
			switch {
			case err == nil && got != want:
				t.Errorf("byte %d bit %d: became %+v", i, bit, got)
			case err != nil && !strings.Contains(err.Error(), "node.json is damaged"):
				t.Errorf("byte %d bit %d: %v", i, bit, err)
			case err != nil:
				refused++
			}
		}
	}
	if refused < len(whole)*6 {
		t.Errorf("only %d of %d flips were refused", refused, 8*len(whole))
	}
	if err := rot.Sector.File(path, 0); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir, ""); err == nil || !strings.Contains(err.Error(), "node.json is damaged") {
		t.Errorf("a sector of zeros: %+v, %v", got, err)
	}
}

func TestIdentityWithoutChecksumIsRefused(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, identityFile), []byte(`{"uuid":"u","name":"n1","node":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if id, err := Load(dir, "n1"); err == nil {
		t.Errorf("loaded %+v", id)
	}
}

// A node whose name the cluster has refused must be able to take its corrected host name.
func TestOnlyAMemberHasAStoredName(t *testing.T) {
	dir := t.TempDir()
	id, err := Load(dir, "ubuntu")
	if err != nil {
		t.Fatal(err)
	}
	if got := StoredName(dir); got != "" {
		t.Errorf("a node that was never admitted keeps the name %q", got)
	}
	id.ClusterID, id.Node = "9a8b7c6d-5e4f-4031-a213-041526374859", 2
	if err := id.Save(dir); err != nil {
		t.Fatal(err)
	}
	if got := StoredName(dir); got != "ubuntu" {
		t.Errorf("a member has the name %q, want ubuntu", got)
	}
}
