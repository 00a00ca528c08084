package storage

import (
	"bytes"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Standby reports whether the partition belongs to a standby: from its begin until it is promoted, or completely undone. Restoring
// holds too.
func (p *Partition) Standby() bool { return p.meta.Mode() == layout.Standby }

// standby applies a step of a standby: see cluster/requests/consistentcut/DESIGN.md. A step that the state does not allow gives
// StatusConditionFailed, and changes nothing.
func (p *Partition) standby(b engine.Batch, r *command.Restore, level feature.Level) (command.Result, error) {
	allowed := p.advanceStandby(r)
	if allowed && r.Step == command.StandbyLoad {
		if err := p.loadStep(b, r.Records, level); err != nil {
			return command.Result{}, err
		}
	}
	res := p.restoreState()
	if !allowed {
		res.Status = command.StatusConditionFailed
	}
	res.Standby = &command.StandbyReply{StandbyProgress: p.meta.Restore.Progress, Revision: p.meta.Revision}
	res.Standby.Keys, res.Standby.Bytes = p.meta.Live()
	return res, nil
}

// advanceStandby changes the Meta for a step, and reports whether the step is allowed.
func (p *Partition) advanceStandby(r *command.Restore) bool {
	state := &p.meta.Restore
	switch {
	case r.Step == command.StandbyState:
		return true
	case r.Step == command.StandbyBegin && state.ID != r.ID:
		return p.beginStandby(r)
	case state.ID != r.ID || !state.Standby || state.GivenUp:
		return false
	case r.Step == command.StandbyFinish:
		p.meta.Revision = max(p.meta.Revision, r.Revision)
		state.Loading, state.Sealed = false, false
		return true
	case !state.Loading || state.Sealed:
		return r.Step == command.StandbySeal && r.Standby.Applied.Cursor == state.Progress.Applied.Cursor
	}
	switch r.Step {
	case command.StandbyAnnounce:
		return announceStep(&state.Progress, &r.Standby)
	case command.StandbyLoad:
		return admitLoad(&state.Progress, r.Standby.Number)
	case command.StandbyComplete:
		return p.completeStep(r)
	case command.StandbySeal:
		return sealStandby(state, &r.Standby)
	}
	return r.Step == command.StandbyBegin // a repeated one
}

func (p *Partition) beginStandby(r *command.Restore) bool {
	if !p.mayBeginRestore(r) {
		return false
	}
	p.meta.Restore = layout.Restore{ID: r.ID, Loading: true, Standby: true}
	return true
}

// announceStep gives a step its number. A step that is announced again keeps it.
func announceStep(s, step *command.StandbyProgress) bool {
	if s.Applied.Cursor != step.Applied.Cursor {
		return false
	}
	if s.Applying.Cursor == "" {
		s.Number++
		s.Applying = step.Applying
	}
	return s.Applying.Cursor == step.Applying.Cursor
}

// admitLoad refuses the late copy of a load. Step 4 puts x, and step 5 deletes it: a copy of step 4 would bring x back. A partition
// that step 5 has left alone may take that copy, because its keys are still those of step 4.
func admitLoad(s *command.StandbyProgress, number uint64) bool {
	if number < s.Number {
		return false
	}
	s.Number = number
	return true
}

// completeStep also keeps the source's highest version, so that a standby can be promoted after the loss of its archive.
func (p *Partition) completeStep(r *command.Restore) bool {
	s := &p.meta.Restore.Progress
	if r.Standby.Number != s.Number {
		return false
	}
	p.meta.Revision = max(p.meta.Revision, r.Revision)
	if s.Applying.Cursor != "" {
		s.Applied, s.Applying = s.Applying, command.RestorePoint{}
	}
	return true
}

// sealStandby refuses while a step is announced: then the partitions have a mix of two restore points.
func sealStandby(state *layout.Restore, seal *command.StandbyProgress) bool {
	s := &state.Progress
	if s.Applied.Cursor == "" || s.Applied.Cursor != seal.Applied.Cursor || s.Applying.Cursor != "" {
		return false
	}
	state.Sealed, s.Floor = true, seal.Floor
	return true
}

// loadStep records no changes. A step is not atomic, so watchers must not see it, and the promotion empties the change log anyway.
func (p *Partition) loadStep(b engine.Batch, records []byte, level feature.Level) error {
	recorder := p.recorder
	p.recorder = change.Recorder{}
	defer func() { p.recorder = recorder }()
	return command.VisitChanged(records, func(rec *command.RestoredRecord) error {
		switch {
		case rec.Item != nil:
			return p.restoreItem(b, rec.Item)
		case rec.Response != nil:
			return p.replaceResponse(b, rec.Response, level)
		}
		old, err := p.getLiveHead(b, rec.Deleted)
		if err != nil || !old.Exists() {
			return err
		}
		return p.remove(b, rec.Deleted, &old)
	})
}

// replaceResponse stores an idempotency key in place of an older one. The source may have forgotten that one, and used the key
// for another request.
//
// From feature.KeptResponses on, a response that is only repeated stays as it is. Its TTL would count from this load, so it would outlast
// the time for which a vacuum waits.
func (p *Partition) replaceResponse(b engine.Batch, r *command.RestoredResponse, level feature.Level) error {
	old, inline, found, err := readIdempotency(b, p.id, r.Hash)
	if err != nil {
		return err
	}
	if !found {
		return p.addResponse(b, r)
	}
	if level >= feature.KeptResponses && old.bodyHash == r.BodyHash {
		stored, err := readResponse(b, p.id, &old, inline)
		if err != nil || bytes.Equal(stored, r.Response) {
			return err
		}
	}
	if err := p.removeIdempotency(b, layout.IdempotencyExpiry{At: old.expiresAt, Hash: r.Hash}); err != nil {
		return err
	}
	return p.addResponse(b, r)
}
