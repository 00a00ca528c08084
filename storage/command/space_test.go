package command_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

func TestRenewalIsMarkedInPlace(t *testing.T) {
	cmd := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte("k"), Value: []byte("v"), TTL: 5})
	if !command.NeedsSpace(cmd) {
		t.Error("a put needs no space")
	}
	command.MarkRenewal(cmd)
	c, err := command.Decode(cmd)
	if err != nil || !c.Renewal || c.Level != feature.FullDiskWrites || c.TTL != 5 || string(command.Append(nil, &c)) != string(cmd) {
		t.Errorf("%+v: %v", c, err)
	}
	if got := command.SpaceOf(cmd); got != command.SpaceRenewal {
		t.Errorf("space %d", got)
	}
}

func TestSpaceOfPrepares(t *testing.T) {
	for space, level := range map[command.Space]feature.Level{
		command.SpaceNew: 0, command.SpaceRenewal: feature.FullDiskWrites, command.SpaceNone: feature.FullDiskWrites,
	} {
		cmd := command.TxnCommand(command.KindPrepare, &command.Txn{Prepare: &command.Prepare{Protocol: command.Auto, Ordered: true, Space: space}})
		c, err := command.Decode(cmd)
		if err != nil || c.Txn.Prepare.Space != space || c.Level != level || command.SpaceOf(cmd) != space {
			t.Errorf("space %d: SpaceOf is %d; decoded %+v: %v", space, command.SpaceOf(cmd), c, err)
		}
		if command.SetRejectReason(cmd, command.ReasonDiskFull); command.SpaceOf(cmd) != command.SpaceNone {
			t.Errorf("space %d: a refusal needs space", space)
		}
	}
}

func TestOnlyLoadsThatStoreNeedSpace(t *testing.T) {
	deletion := func() []byte { return command.AppendDeletedKey(nil, []byte("k")) }
	for name, tt := range map[string]struct {
		records []byte
		want    command.Space
	}{
		"deletions":          {command.AppendDeletedKey(deletion(), []byte("l")), command.SpaceNone},
		"a key":              {command.AppendRestoredItem(deletion(), &command.RestoredItem{Key: []byte("l"), Version: 1}), command.SpaceNew},
		"an idempotency key": {command.AppendRestoredResponse(deletion(), &command.RestoredResponse{Response: []byte("r")}), command.SpaceNew},
		"malformed":          {append(deletion(), 0), command.SpaceNew},
	} {
		load := &command.Restore{Step: command.StandbyLoad, ID: 1, Records: tt.records}
		cmd := command.Append(nil, &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: load})
		if got := command.SpaceOf(cmd); got != tt.want {
			t.Errorf("%s: space %d, want %d", name, got, tt.want)
		}
	}
}
