package client

import (
	"context"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/api"
)

// maxReservationWait is how long a leader lets a request wait.
const maxReservationWait = 10 * time.Second

// reserver is the part of a Client that a retrier uses.
type reserver interface {
	// reserve waits for a reservation, for at most wait. It returns "" if it gets none. The items are as in api.Reservation.
	reserve(ctx context.Context, keys []reservedKey, ttl, wait time.Duration) (reservation, []api.Item)
	// release ends a reservation, even if ctx has ended.
	release(ctx context.Context, r reservation)
}

// reservedKey is a key or a prefix, by its full name.
type reservedKey struct {
	name     string
	isPrefix bool
}

// distinctKeys returns keys without repetitions, and only as many as a reservation may have.
func distinctKeys(keys []reservedKey) (distinct []reservedKey) {
	seen := make(map[reservedKey]bool)
	for _, k := range keys {
		if !seen[k] && len(distinct) < api.MaxTxnItems {
			distinct = append(distinct, k)
		}
		seen[k] = true
	}
	return distinct
}

// reservation is the id of a reservation, "" for none. As an option, it lets a write pass that reservation.
type reservation string

func (r reservation) forPut(w *writeOptions)    { r.addTo(&w.header) }
func (r reservation) forDelete(w *writeOptions) { r.addTo(&w.header) }

func (r reservation) addTo(h *http.Header) {
	if r == "" {
		return
	}
	if *h == nil {
		*h = make(http.Header)
	}
	(*h)[api.HeaderReservation] = []string{string(r)}
}

// reserve ignores errors, because the run can do without a reservation. If the cause lasts, the reads of the run report it.
func (c *Client) reserve(ctx context.Context, keys []reservedKey, ttl, wait time.Duration) (reservation, []api.Item) {
	wanted := api.ReservationRequest{TTL: ttl.Truncate(time.Millisecond)}
	for _, k := range keys {
		wanted.Keys = append(wanted.Keys, api.ReservedKey{Key: []byte(k.name), IsPrefix: k.isPrefix})
	}
	target := api.PathReservations + "?" + api.QueryTimeout + "=" + wait.Truncate(time.Millisecond).String()
	cl := &call{op: opTxn, routingKey: keys[0].name, minTimeout: wait + c.cfg.ReadTimeout}
	cl.req = request{method: http.MethodPost, target: target, body: wanted.AppendJSON(nil)}
	got, _ := fetch[api.Reservation](ctx, c, cl)
	return reservation(got.ID), got.Items
}

// release ignores errors, because the reservation expires anyway.
func (c *Client) release(ctx context.Context, r reservation) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), api.MinReservationTTL)
	defer cancel()
	_, _ = c.do(ctx, &call{op: opTxn, req: request{method: http.MethodDelete, target: api.PathReservations + "/" + string(r)}})
}
