package router

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// The caller of a relayed write gets the same error as without a relay. Above all, a write is repeated only if it had no effect.
func TestOutcomesOfRelayedWrites(t *testing.T) {
	r := New(nil)
	status := func(s uint8) error { return &transport.StatusError{Status: s} }
	for name, c := range map[string]struct {
		resp       []byte
		err        error
		notApplied bool
		is         error
	}{
		"the relay is gone before it was asked":   {err: transport.ErrUnreachable, notApplied: true, is: transport.ErrUnreachable},
		"the relay is gone after it was asked":    {err: transport.ErrConnLost, is: transport.ErrConnLost},
		"the relay did not reach the leader":      {err: status(statusDropped), notApplied: true, is: transport.ErrUnreachable},
		"the relay cannot relay":                  {err: status(statusMalformed), notApplied: true, is: transport.ErrUnreachable},
		"the relay lost the leader's answer":      {err: status(statusUnknown), is: transport.ErrConnLost},
		"the leader does not know the outcome":    {resp: []byte{statusUnknown}, is: replica.ErrOutcomeUnknown},
		"the leader is overloaded":                {resp: []byte{statusOverloaded}, notApplied: true, is: ErrOverloaded},
		"the leader failed in a way of its own":   {resp: append([]byte{statusFailed}, "why"...)},
		"the leader's answer cannot be read here": {resp: []byte{}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := r.relayed(c.resp, c.err)
			err = DecodeError(0, err)
			if err == nil || c.is != nil && !errors.Is(err, c.is) || NotApplied(err) != c.notApplied {
				t.Errorf("%v, not applied %v", err, NotApplied(err))
			}
			if got := WriteError(err); !c.notApplied && !errors.Is(got, ErrUnknownOutcome) {
				t.Errorf("the client gets: %v", got)
			}
		})
	}
	if resp, err := r.relayed([]byte{transport.StatusOK, 'v'}, nil); err != nil || string(resp) != "v" {
		t.Errorf("an answer: %q, %v", resp, err)
	}
}

func TestNoCallIsRelayedTwice(t *testing.T) {
	body := appendRelay(2, NumberRelay, appendRelay(3, NumberGet, []byte("k")))
	New(nil).Relay(0, body, func(status uint8, _ []byte) {
		if status != statusMalformed {
			t.Errorf("status %d", status)
		}
	})
}
