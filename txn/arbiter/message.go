package arbiter

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/ringkv/ringkv/internal/codec"
)

// Key is the hash of a key. Keys with the same hash only take turns needlessly.
type Key uint32

// KeyOf returns the hash of a key. It is the same on all nodes.
func KeyOf(key []byte) Key { return Key(codec.Checksum(key)) }

// Request is a transaction that asks for a turn.
type Request struct {
	Number   uint64 // unique at its coordinator
	Keys     []Key  // those that it writes
	Compared int    // it fails if another transaction changes one of the first so many Keys
}

// CountBits is the number of the low bits of Update.Seq, which count the updates of a session. The others are the session's random number.
const CountBits = 40

// Update is what has changed at a coordinator since its previous update.
type Update struct {
	Seq     uint64 // see CountBits; the count 0 begins a new session, and ends the node's previous one
	Arrived []Request
	Ended   []uint64 // the numbers of requests that are decided, or have stopped waiting
}

// Verdict ends the wait of a request.
type Verdict uint8

// The verdicts. The numbers travel between nodes.
const (
	Start    Verdict = iota // no older request with a turn writes its keys
	Outdated                // another request has had a key that it compares; it is out of the line
)

// Turn is the verdict on one request.
type Turn struct {
	Number  uint64
	Verdict Verdict
}

// Answer is the answer to an Update.
type Answer struct {
	At    time.Time // by the arbiter's clock. It ranks the requests that start, so that the clocks of their nodes need not agree
	Turns []Turn
}

// updateMark begins an encoded Update. The other message between coordinators begins with the number of a node, which is never 0.
const updateMark = "\x00\x00\x00\x00"

// IsUpdate reports whether a message between coordinators is an Update.
func IsUpdate(message []byte) bool { return bytes.HasPrefix(message, []byte(updateMark)) }

// Encode returns the message for the arbiter.
func (u *Update) Encode() []byte {
	b := codec.AppendUvarints([]byte(updateMark), u.Seq, uint64(len(u.Arrived)))
	for _, r := range u.Arrived {
		b = codec.AppendUvarints(b, r.Number, uint64(len(r.Keys)), uint64(r.Compared))
		for _, k := range r.Keys {
			b = binary.AppendUvarint(b, uint64(k))
		}
	}
	b = binary.AppendUvarint(b, uint64(len(u.Ended)))
	return codec.AppendUvarints(b, u.Ended...)
}

// DecodeUpdate decodes a message for which IsUpdate is true.
func DecodeUpdate(message []byte) (Update, error) {
	d := codec.NewDecoder(message)
	d.Next(len(updateMark))
	u := Update{Seq: d.Uvarint()}
	for range d.Count(3) {
		r := Request{Number: d.Uvarint(), Keys: make([]Key, d.Count(1))}
		r.Compared = int(d.UpTo(uint64(len(r.Keys))))
		for i := range r.Keys {
			r.Keys[i] = Key(d.Uint32())
		}
		u.Arrived = append(u.Arrived, r)
	}
	for range d.Count(1) {
		u.Ended = append(u.Ended, d.Uvarint())
	}
	if err := d.Finish(); err != nil {
		return Update{}, fmt.Errorf("decode an update for the arbiter: %w", err)
	}
	return u, nil
}

// Encode returns the message for the coordinator.
func (a *Answer) Encode() []byte {
	b := codec.AppendUvarints(nil, uint64(max(a.At.UnixMicro(), 0)), uint64(len(a.Turns)))
	for _, t := range a.Turns {
		b = append(binary.AppendUvarint(b, t.Number), byte(t.Verdict))
	}
	return b
}

// DecodeAnswer decodes what Answer.Encode has returned.
func DecodeAnswer(message []byte) (Answer, error) {
	d := codec.NewDecoder(message)
	a := Answer{At: time.UnixMicro(int64(d.UpTo(math.MaxInt64)))}
	for range d.Count(2) {
		a.Turns = append(a.Turns, Turn{Number: d.Uvarint(), Verdict: Verdict(d.Enum(byte(Outdated)))})
	}
	if err := d.Finish(); err != nil {
		return Answer{}, fmt.Errorf("decode an answer of the arbiter: %w", err)
	}
	return a, nil
}
