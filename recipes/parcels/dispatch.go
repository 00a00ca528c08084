package main

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// dispatch offers sorted parcels to drivers until ctx ends. Claim moves next_offer to the end of the lease, so a parcel that is still
// sorted by then is offered again.
func (s carrier) dispatch(ctx context.Context, lease string) error {
	seconds, err := strconv.ParseUint(lease, 10, 16)
	if err != nil || seconds == 0 {
		return fmt.Errorf("%w: the lease is %q: give 1 to 65535 seconds", errRefused, lease)
	}
	opts := client.ClaimOptions{Equal: []any{sorted}, Lease: time.Duration(seconds) * time.Second}
	for item, err := range s.c.Claim(ctx, "parcels-by-offer", opts) {
		if err != nil {
			return withAdvice(err)
		}
		if err := s.offer(ctx, item); err != nil {
			log.Print(err) // the parcel is due again after the lease
		}
	}
	return nil
}

// offer records an event, which "notify" passes on to the drivers of the depot. It does nothing if the record has changed since the claim.
func (s carrier) offer(ctx context.Context, item client.Item) error {
	p, err := decode(item.Key, item.Value)
	if err != nil {
		return err
	}
	p.Offers++
	e := event{Number: p.Number, ID: fmt.Sprint("offer ", p.Offers), Kind: "offered", Depot: p.Depot, Time: now()}
	_, err = s.c.Transact(ctx, client.NewTxn().
		IfVersion(item.Key, item.Version).
		Patch(item.Key, map[string]any{"offers": p.Offers, "updated": e.Time}).
		AppendJSON(journals+tag(p.Number), e, client.Stamp("at")).
		Else())
	return err
}
