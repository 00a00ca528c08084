package api

import (
	"cmp"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// PathReservations lets a transaction that keeps losing against other writers reserve keys. While it holds the reservation, other writes
// of these keys wait.
const PathReservations = "/v1/reservations"

// HeaderReservation has the id of a reservation in a PUT, a PATCH, a DELETE or a transaction. It lets the request write the reserved keys, and ends
// the reservation.
const HeaderReservation = "Ringkv-Reservation"

// The limits of the time for which a reservation lasts. A node adds the round trips that the holder needs.
const (
	MinReservationTTL = time.Second
	MaxReservationTTL = 4 * time.Second
)

// ReservationRequest is the body of POST /v1/reservations.
type ReservationRequest struct {
	Keys []ReservedKey // 1 to MaxTxnItems
	TTL  time.Duration // 0 means MinReservationTTL
}

// ReservedKey is a key to reserve.
type ReservedKey struct {
	Key      []byte
	IsPrefix bool // Key stands for all keys that begin with it, and must contain a complete hash tag
}

// Reservation is the response to POST /v1/reservations.
type Reservation struct {
	ID string `json:"id,omitempty"` // for HeaderReservation; "" if the node has given no reservation

	// Items has some of the reserved keys, so that the holder need not read them while all other writers wait. An absent key has version 0.
	// They may be outdated: only a condition on the version confirms one.
	Items []Item `json:"items,omitempty"`
}

// AppendJSON appends the request as JSON.
func (r *ReservationRequest) AppendJSON(dst []byte) []byte {
	dst = appendArray(append(dst, `{"keys":`...), r.Keys, (*ReservedKey).appendJSON)
	return append(appendDuration(dst, "ttl", r.TTL), '}')
}

func (k *ReservedKey) appendJSON(dst []byte) []byte {
	name := "key"
	if k.IsPrefix {
		name = "prefix"
	}
	return append(appendText(append(dst, '{'), name, k.Key), '}')
}

// DecodeReservationRequest decodes the body of POST /v1/reservations as strictly as DecodeTxn, and with the same errors. It sets the
// default of TTL. The result may share memory with body.
func DecodeReservationRequest(body []byte) (ReservationRequest, error) {
	d, r := newDecoder(body), ReservationRequest{TTL: MinReservationTTL}
	err := d.request([]string{"keys", "ttl"}, func(name string) (err error) {
		if name == "keys" {
			r.Keys, err = appendItems(&d, nil, d.reservedKey)
		} else {
			r.TTL, err = d.duration(MinReservationTTL, MaxReservationTTL, "must be a duration from 1s to 4s")
		}
		return err
	}, func(strictjson.Members) error {
		if d.items == 0 {
			return d.ErrorAt("must name at least one key or prefix", "keys")
		}
		if d.items > MaxTxnItems {
			return &LimitError{What: "reservation", Limit: MaxTxnItems, Actual: int64(d.items), Unit: "keys and prefixes"}
		}
		return nil
	})
	return r, err
}

func (d *decoder) reservedKey() (k ReservedKey, _ error) {
	members := []string{"key", "key_b64", "prefix", "prefix_b64"}
	seen, err := d.Object(members, func(string) (err error) {
		k.Key, err = d.key()
		return err
	})
	k.IsPrefix = seen.Has("prefix", "prefix_b64")
	return k, cmp.Or(err, d.exactlyOne(seen, members...))
}
