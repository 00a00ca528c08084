package main

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/ringkv/ringkv/api/client"
)

// bulkRecords is the number of shipments of each job in the table bulk.
const bulkRecords = 200_000

// bulkJob is bulk work on the shipments below a prefix.
type bulkJob struct {
	row  string // that runs it beside a service
	what string
	run  func(ctx context.Context, c *client.Client) (records int, _ error)

	// After one complete run, the total has the count want.
	total client.TotalsOptions
	want  int64
}

func importShipments(prefix string) bulkJob {
	run := func(ctx context.Context, c *client.Client) (int, error) {
		return importRecords(ctx, c, bulkRecords, func(i int) client.Item {
			return client.Item{Key: shipmentKey(prefix, i), Value: shipmentValue(i)}
		})
	}
	return bulkJob{"beside-import", "import", run, client.TotalsOptions{Prefix: prefix}, bulkRecords}
}

// backfill adds the weight class to each shipment. It also counts the changes in the shipment, so that a total reveals a second one.
func backfill(prefix string) bulkJob {
	run := func(ctx context.Context, c *client.Client) (int, error) {
		options := client.UpdateAllOptions{Prefix: prefix, ProgressKey: "updates/" + rand.Text()}
		status, err := c.UpdateAll(ctx, options, func(item client.Item) (any, error) {
			var old struct{ Weight, Changes int }
			err := item.JSON(&old)
			return map[string]int{"class": old.Weight / 5000, "changes": old.Changes + 1}, err
		})
		return status.Changed, err
	}
	changedOnce := client.TotalsOptions{Prefix: prefix, Where: []client.Filter{client.Exists("/class"), client.In("/changes", 1)}}
	return bulkJob{"beside-update", "back-fill", run, changedOnce, bulkRecords}
}

func deleteShipments(prefix string) bulkJob {
	run := func(ctx context.Context, c *client.Client) (int, error) { return c.DeletePrefix(ctx, prefix) }
	return bulkJob{"beside-delete", "delete of a prefix", run, client.TotalsOptions{Prefix: prefix}, 0}
}

// deleteInParts is deleteShipments for one prefix of 10,000 keys after the other. A delete lists all its keys first, so a short measurement
// would otherwise see only that listing.
func deleteInParts(prefix string) bulkJob {
	job := deleteShipments(prefix)
	job.run = func(ctx context.Context, c *client.Client) (deleted int, err error) {
		for part := 0; deleted < bulkRecords && err == nil; part++ {
			var n int
			n, err = c.DeletePrefix(ctx, fmt.Sprintf("%s%03d", prefix, part))
			deleted += n
		}
		return deleted, err
	}
	return job
}

func (j *bulkJob) check(ctx context.Context, c *client.Client) error {
	found, err := c.Totals(ctx, j.total)
	var count int64
	for _, g := range found.Groups {
		count += g.Count
	}
	if err == nil && count != j.want {
		return fmt.Errorf("after the %s, a total counts %d records, want %d", j.what, count, j.want)
	}
	return err
}
