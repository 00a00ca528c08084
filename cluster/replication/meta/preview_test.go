package meta_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

// TestPreview shows that a preview is what the real changes lead to, that it changes nothing, and that it fails for the same reasons.
func TestPreview(t *testing.T) {
	node := func(name string) meta.Node { return meta.Node{UUID: name, Name: name, Weight: 1} }
	s, err := meta.Bootstrap("c", 64, 3, node("n1"), node("n2"), node("n3"), node("n4"))
	if err != nil {
		t.Fatal(err)
	}
	before, _ := s.Encode()
	alive := func(ring.NodeID) bool { return true }
	join := meta.JoinRequest{UUID: "n5", Name: "n5", Weight: 1}
	got, err := s.Preview(meta.Change{Add: []meta.JoinRequest{join}, Drain: []string{"n2"}}, alive)
	if err != nil {
		t.Fatal(err)
	}
	want, _, err := s.Admit(join, alive)
	if err != nil {
		t.Fatal(err)
	}
	if want, err = want.Drain(2); err != nil {
		t.Fatal(err)
	}
	have, _ := got.Encode()
	if expected, _ := want.Encode(); string(have) != string(expected) {
		t.Errorf("preview %s\nreal    %s", have, expected)
	}
	if after, _ := s.Encode(); string(after) != string(before) {
		t.Error("the preview has changed the state")
	}
	for _, tt := range []struct {
		change meta.Change
		want   error
	}{
		{meta.Change{Drain: []string{"n9"}}, meta.ErrUnknownNode},
		{meta.Change{Drain: []string{"n1", "n2", "n3", "n4"}}, meta.ErrLastNode},
		{meta.Change{Remove: []string{"n1", "n2"}, Drain: []string{"n3", "n4"}}, meta.ErrLastNode},
		{meta.Change{Add: []meta.JoinRequest{{UUID: "x", Name: "n1", Weight: 1}}}, meta.ErrNameTaken},
	} {
		if _, err := s.Preview(tt.change, alive); !errors.Is(err, tt.want) {
			t.Errorf("%+v: %v, want %v", tt.change, err, tt.want)
		}
	}
}
