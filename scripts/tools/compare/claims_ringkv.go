package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	jobPrefix = "jobs/"
	jobIndex  = "jobs-by-due"
)

func (s ringkvShop) storeJobs(ctx context.Context, queue string, due []time.Time) error {
	return s.withClient(func(c *client.Client) error {
		fields := []api.IndexField{{Field: "/queue"}, {Field: "/due", Type: "time"}}
		if err := c.CreateIndex(ctx, api.Index{Name: jobIndex, Prefix: jobPrefix, Fields: fields}); err != nil {
			return err
		}
		_, err := importRecords(ctx, c, len(due), func(i int) client.Item {
			const format = `{"queue":%q,"due":%q,"shipment":%q}`
			value := fmt.Appendf(nil, format, queue, due[i].UTC().Format(time.RFC3339Nano), shipmentKey(shipmentPrefix, i))
			return client.Item{Key: fmt.Sprintf("%s%s/%d", jobPrefix, queue, i), Value: value}
		})
		return err
	})
}

func (s ringkvShop) dispatch(ctx context.Context, queue string, log *claimLog) error {
	countLosses := func(ctx context.Context, call *client.Call) (context.Context, func()) {
		return ctx, func() {
			if call.Op == "patch" && (errors.Is(call.Err, client.ErrConditionFailed) || errors.Is(call.Err, client.ErrNotFound)) {
				log.noteLoss()
			}
		}
	}
	c, err := client.New(client.Config{Nodes: s.addrs(), Hook: countLosses})
	if err != nil {
		return err
	}
	defer c.Close()
	for item, err := range c.Claim(ctx, jobIndex, client.ClaimOptions{Equal: []any{queue}, Lease: jobLease}) {
		if err != nil {
			return err
		}
		job, err := strconv.Atoi(path.Base(item.Key))
		if err != nil {
			return err
		}
		log.noteClaim(job)
		if err := c.Delete(ctx, item.Key, client.IfMatch(item.Version)); err != nil {
			return err
		}
	}
	return nil
}
