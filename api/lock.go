package api

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// Lock is a lock that is held.
type Lock struct {
	Name    []byte
	Owner   string
	Token   FencingToken
	TTL     time.Duration // after an acquisition or renewal: the full TTL; after a read: what is left. At least 1 ms
	Waiters *int          // number of waiting requests; only after a read
}

// LockRequest is the body of POST /v1/locks/{name}.
type LockRequest struct {
	Owner string
	TTL   time.Duration
	Wait  time.Duration // maximum waiting time; 0: do not wait
}

// LockHolder is the current holder of a lock.
type LockHolder struct {
	Owner string `json:"owner"`
	TTLMs int64  `json:"ttl_ms"` // remaining, unless the holder renews
}

// wireLock is the JSON form of Lock.
type wireLock struct {
	Name    *string      `json:"name,omitempty"`
	NameB64 *string      `json:"name_b64,omitempty"`
	Owner   string       `json:"owner"`
	Token   FencingToken `json:"token"`
	TTLMs   int64        `json:"ttl_ms"`
	Waiters *int         `json:"waiters,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (l Lock) MarshalJSON() ([]byte, error) {
	w := wireLock{Owner: l.Owner, Token: l.Token, TTLMs: l.TTL.Milliseconds(), Waiters: l.Waiters}
	if utf8.Valid(l.Name) {
		name := string(l.Name)
		w.Name = &name
	} else {
		name := base64.StdEncoding.EncodeToString(l.Name)
		w.NameB64 = &name
	}
	return json.Marshal(&w)
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *Lock) UnmarshalJSON(b []byte) error {
	var w wireLock
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	name, err := text("name", w.Name, w.NameB64)
	if err != nil {
		return err
	}
	*l = Lock{Name: name, Owner: w.Owner, Token: w.Token, TTL: time.Duration(w.TTLMs) * time.Millisecond, Waiters: w.Waiters}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (r LockRequest) MarshalJSON() ([]byte, error) {
	w := struct {
		Owner string `json:"owner"`
		TTL   string `json:"ttl,omitempty"`
		Wait  string `json:"wait,omitempty"`
	}{Owner: r.Owner}
	if r.TTL != 0 {
		w.TTL = r.TTL.String()
	}
	if r.Wait != 0 {
		w.Wait = r.Wait.String()
	}
	return json.Marshal(&w)
}

// lockDecoder decodes the body of an acquisition or renewal.
type lockDecoder struct {
	*strictjson.Scanner
	req LockRequest
}

// Indexes into lockMembers. A renewal has only the first member.
const (
	lockTTL = iota
	lockOwner
	lockWait
)

var lockMembers = [...]string{lockTTL: "ttl", lockOwner: "owner", lockWait: "wait"}

// DecodeLockRequest decodes the body of POST /v1/locks/{name} as strictly as DecodeTxn, and sets defaults. Durations
// are rounded up to milliseconds. Errors: *InvalidError with a JSON pointer.
func DecodeLockRequest(body []byte) (LockRequest, error) {
	d := lockDecoder{Scanner: strictjson.New(body), req: LockRequest{TTL: DefaultLockTTL}}
	seen, err := d.read(len(lockMembers))
	if err == nil && !seen.Has(lockOwner) {
		err = d.ErrorAt("is missing", "owner")
	}
	if err != nil {
		return LockRequest{}, requestError(err)
	}
	return d.req, nil
}

// DecodeLockRenewal decodes the body of PUT /v1/locks/{name}, which may be empty. It returns the new TTL, 0 to keep
// the old one. Errors: as DecodeLockRequest.
func DecodeLockRenewal(body []byte) (time.Duration, error) {
	if len(body) == 0 {
		return 0, nil
	}
	d := lockDecoder{Scanner: strictjson.New(body)}
	if _, err := d.read(lockTTL + 1); err != nil {
		return 0, requestError(err)
	}
	return d.req.TTL, nil
}

// read decodes an object that may have the first n members.
func (d *lockDecoder) read(n int) (strictjson.Members, error) {
	seen, err := d.Object(lockMembers[:n], d.member)
	if err == nil {
		err = d.End()
	}
	return seen, err
}

func (d *lockDecoder) member(place int) (err error) {
	switch place {
	case lockOwner:
		d.req.Owner, err = d.owner()
	case lockTTL:
		d.req.TTL, err = duration(d.Scanner, MinLockTTL, MaxLockTTL, "must be a duration from 100ms to 24h, such as 30s")
	case lockWait:
		d.req.Wait, err = duration(d.Scanner, 0, MaxLockWait, "must be a duration from 0s to 10m, such as 10s")
	}
	return err
}

func (d *lockDecoder) owner() (string, error) {
	owner, err := d.Text()
	if err == nil && (owner.Len() == 0 || owner.Len() > MaxLockOwnerBytes) {
		return "", d.ErrorAt("must be 1 to 256 bytes long")
	}
	return string(owner.Bytes()), err
}

// LockHeldError is an ErrLockHeld with the current holder.
type LockHeldError struct {
	Holder LockHolder
}

func (e *LockHeldError) Error() string {
	return fmt.Sprintf("the lock is held by %q and expires in %d ms unless it is renewed", e.Holder.Owner, e.Holder.TTLMs)
}

// Is makes errors.Is(err, ErrLockHeld) hold.
func (e *LockHeldError) Is(target error) bool { return target == ErrLockHeld }
