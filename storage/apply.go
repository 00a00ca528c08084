package storage

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// blocked returns the result of a write without a transaction to a key that a transaction has locked, shared or exclusive:
// nothing changes, and nothing is remembered (R5).
func (p *Partition) blocked(key []byte) (command.Result, bool) {
	holder, locked := p.locks.Holder(command.ItemSpace, key, true, command.TxnID{})
	if !locked {
		return command.Result{}, false
	}
	return command.Result{Status: command.StatusBlocked, Txn: &command.TxnReply{Kind: command.ReplyBlocked, Holder: holder}}, true
}

func (p *Partition) put(b engine.Batch, c *command.Command) (command.Result, error) {
	if res, blocked := p.blocked(c.Key); blocked {
		return res, nil
	}
	old, err := p.getLiveHead(b, c.Key)
	if err != nil {
		return command.Result{}, err
	}
	if !c.Cond.Holds(old.Version) {
		return command.Result{Status: command.StatusConditionFailed, Version: old.Version}, nil
	}
	if failure := c.Refusal(old.Protection); failure != 0 {
		return command.Result{Status: command.StatusProtected, Version: command.Version(failure)}, nil
	}
	p.meta.Revision++
	rec := layout.Item{
		Version:     p.meta.Revision,
		ExpiresAt:   p.expiresAt(c, &old),
		Punctual:    c.KeepTTL && old.Punctual,
		ContentType: []byte(c.ContentType),
		Length:      uint64(len(c.Value)),
		Inline:      c.Value,
		Chunked:     layout.IsChunked(uint64(len(c.Value))),
	}
	if err := p.replace(b, c.Key, &old, &rec); err != nil {
		return command.Result{}, err
	}
	status := command.StatusReplaced
	if !old.Exists() {
		status = command.StatusCreated
	}
	return command.Result{Status: status, Version: rec.Version}, nil
}

// expiresAt returns the expiry time that a put gives a key. It counts from the partition clock, which may be ahead of the
// command's clock, so a key never expires early.
func (p *Partition) expiresAt(c *command.Command, old *layout.Item) command.Millis {
	switch {
	case c.KeepTTL:
		return old.ExpiresAt
	case c.TTL != 0:
		return p.meta.Clock + c.TTL
	}
	return 0
}

func (p *Partition) delete(b engine.Batch, c *command.Command) (command.Result, error) {
	if res, blocked := p.blocked(c.Key); blocked {
		return res, nil
	}
	old, err := p.getLiveHead(b, c.Key)
	if err != nil {
		return command.Result{}, err
	}
	if !c.Cond.Holds(old.Version) {
		return command.Result{Status: command.StatusConditionFailed, Version: old.Version}, nil
	}
	if !old.Exists() {
		return command.Result{Status: command.StatusAbsent}, nil
	}
	if failure := c.Refusal(old.Protection); failure != 0 {
		return command.Result{Status: command.StatusProtected, Version: command.Version(failure)}, nil
	}
	if err := p.remove(b, c.Key, &old); err != nil {
		return command.Result{}, err
	}
	return command.Result{Status: command.StatusDeleted, Version: p.meta.Revision}, nil
}
