package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

// startBystander starts a second client, which sends one put a second to the nodes in turn. Real clusters have several clients, and
// admission divides a node among them. Secured clusters get none, because payers run beside their floods.
func (c *cluster) startBystander(ctx context.Context) (stop func()) {
	if c.system == nil || !strings.HasPrefix(c.system.name(), "ringkv") || c.nodes[0].secured != nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if err := putAsBystander(ctx, c.nodes[i%len(c.nodes)]); err != nil && ctx.Err() == nil {
				say("a put of the second client has failed:", err.Error()) // as it must while a table lets nodes fail
			}
			if i+1 >= len(c.nodes) { // every node has seen it before the measurement begins
				sleep(ctx, time.Second)
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func putAsBystander(ctx context.Context, n *node) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+n.addr+"/v1/kv/bystander", strings.NewReader("1"))
	if err != nil {
		return err
	}
	r.Header.Set(api.HeaderClient, "bystander")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	if err := resp.Body.Close(); err != nil || resp.StatusCode < http.StatusMultipleChoices {
		return err
	}
	return fmt.Errorf("%s: %s", n.name, resp.Status)
}
