package api

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// HeaderHeartbeat with the value "true" asks for heartbeats while a request waits for a lock, so that no proxy cuts it as idle. If the
// request has waited for LockHeartbeat, the node answers 202, and sends a line feed at that interval. The body then ends with the lock, or
// with a problem, which has the status.
const HeaderHeartbeat = "Ringkv-Heartbeat"

// LockHeartbeat is the interval of HeaderHeartbeat.
const LockHeartbeat = 5 * time.Second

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
	w.Name, w.NameB64 = forms(l.Name)
	return json.Marshal(&w)
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *Lock) UnmarshalJSON(b []byte) error {
	var w wireLock
	t := texts{json.Unmarshal(b, &w)}
	name := t.decode("name", w.Name, w.NameB64)
	*l = Lock{Name: name, Owner: w.Owner, Token: w.Token, TTL: time.Duration(w.TTLMs) * time.Millisecond, Waiters: w.Waiters}
	return t.err
}

// MarshalJSON implements json.Marshaler.
func (r LockRequest) MarshalJSON() ([]byte, error) {
	owner, err := json.Marshal(r.Owner)
	dst := append([]byte(`{"owner":`), owner...)
	return append(appendDuration(appendDuration(dst, "ttl", r.TTL), "wait", r.Wait), '}'), err
}

// DecodeLockRequest decodes the body of POST /v1/locks/{name} as strictly as DecodeTxn, and sets defaults. Durations
// are rounded up to milliseconds. Errors: *InvalidError with a JSON pointer.
func DecodeLockRequest(body []byte) (LockRequest, error) {
	d, r := newDecoder(body), LockRequest{TTL: DefaultLockTTL}
	err := d.request([]string{"ttl", "owner", "wait"}, func(name string) (err error) {
		switch name {
		case "ttl":
			r.TTL, err = d.lockTTL()
		case "owner":
			r.Owner, err = d.owner()
		case "wait":
			r.Wait, err = d.duration(0, MaxLockWait, "must be a duration from 0s to 10m, such as 10s")
		}
		return err
	}, func(seen strictjson.Members) error { return d.require(seen, "owner") })
	if err != nil {
		return LockRequest{}, err
	}
	return r, nil
}

// DecodeLockRenewal decodes the body of PUT /v1/locks/{name}, which may be empty. It returns the new TTL, 0 to keep
// the old one. Errors: as DecodeLockRequest.
func DecodeLockRenewal(body []byte) (time.Duration, error) {
	if len(body) == 0 {
		return 0, nil
	}
	var ttl time.Duration
	d := newDecoder(body)
	err := d.request([]string{"ttl"}, func(string) (err error) {
		ttl, err = d.lockTTL()
		return err
	}, func(strictjson.Members) error { return nil })
	if err != nil {
		return 0, err
	}
	return ttl, nil
}

func (d *decoder) lockTTL() (time.Duration, error) {
	return d.duration(MinLockTTL, MaxLockTTL, "must be a duration from 100ms to 24h, such as 30s")
}

func (d *decoder) owner() (string, error) {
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
