package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// bill is a line of a settlement.
type bill struct {
	Customer any         `json:"customer"`
	Parcels  int64       `json:"parcels"`
	Priced   int64       `json:"priced"` // the parcels that have a price
	Sum      json.Number `json:"sum"`
}

// settle prints a line for each customer with deliveries in a month, in UTC. All lines are true at one point in time, and the sums are
// exact. A price such as "4,90" fails the total, and is not skipped.
func (s carrier) settle(ctx context.Context, out io.Writer, month string) error {
	start, err := time.Parse("2006-01", month)
	if err != nil {
		return fmt.Errorf("%w: the month is %q: write it as in 2027-03", errRefused, month)
	}
	totals, err := s.c.Totals(ctx, client.TotalsOptions{
		Prefix:  records,
		Where:   []client.Filter{client.In("/state", delivered), client.Between("/since", start, start.AddDate(0, 1, 0))},
		GroupBy: []string{"/customer"},
		Of:      []string{"/price:decimal"},
	})
	if err != nil {
		return err
	}
	for _, g := range totals.Groups {
		line := bill{Customer: g.By[0], Parcels: g.Count, Priced: g.Of[0].Count, Sum: g.Of[0].Sum}
		if err := json.NewEncoder(out).Encode(line); err != nil {
			return err
		}
	}
	return nil
}
