package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

type object = map[string]any

// plainClient sends its requests to the nodes in turn, as a load balancer does.
type plainClient struct {
	nodes []string
	sent  int
}

// httpSteps returns the features of the HTTP API by their names.
func httpSteps(ctx context.Context, j *job.Job) map[string]step {
	c, r, value := &plainClient{nodes: j.Nodes}, j.Random(), j.Value()
	key := func() string { return j.Key(r.IntN(j.Count)) }
	post := func(path string, body object) (int, error) { return one(c.post(ctx, path, body)) }
	transact := func(ops ...object) (int, error) { return post(api.PathTxn, object{"then": ops}) }
	puts := func(n int) (ops []object) {
		for _, key := range j.Keys(r, n) {
			ops = append(ops, object{"op": "put", "key": key, "value_b64": value})
		}
		return ops
	}
	query := api.PathIndexes + "/" + job.Index + "/query"
	return map[string]step{
		"get": func() (int, error) { return one(c.send(ctx, http.MethodGet, api.PathKV+"/"+key(), nil)) },
		"put": func() (int, error) { return one(c.send(ctx, http.MethodPut, api.PathKV+"/"+key(), value)) },
		"patch": func() (int, error) {
			return transact(object{"op": "patch", "key": key(), "json": object{"amount": r.IntN(job.MaxAmount)}})
		},
		"add": func() (int, error) { return transact(object{"op": "add", "key": key(), "by": 1}) },
		"append": func() (int, error) {
			return transact(object{"op": "append", "key": j.Scratch + "{journal}", "value_b64": value})
		},
		"write16": func() (int, error) { return transact(puts(job.WideKeys)...) },
		"transfer": func() (int, error) {
			accounts := j.Keys(r, 2)
			return transact(object{"op": "add", "key": accounts[0], "by": -1}, object{"op": "add", "key": accounts[1], "by": 1})
		},
		"get-many": func() (int, error) {
			var ops []object
			for _, key := range j.Keys(r, j.Batch) {
				ops = append(ops, object{"op": "get", "key": key})
			}
			return c.batches(ctx, ops)
		},
		"put-many": func() (int, error) { return c.batches(ctx, puts(j.Batch)) },
		"list": func() (int, error) {
			return pages(func(cursor string) ([]byte, error) {
				target := api.PathKV + "?limit=" + strconv.Itoa(api.MaxListLimit) + "&prefix=" + j.Prefix + "&cursor=" + cursor
				return c.send(ctx, http.MethodGet, target, nil)
			})
		},
		"total": func() (int, error) {
			totals := object{"prefix": j.Prefix, "group_by": []object{{"field": "/state"}}, "of": []object{{"field": "/amount"}}}
			_, err := post(api.PathTotals, totals)
			return j.Count, err
		},
		"query-page": func() (int, error) {
			return post(query, object{"start": r.IntN(job.MaxAmount * 0.9), "limit": job.PageRecords})
		},
	}
}

// pages reads all pages of a listing, and returns the number of their items.
func pages(read func(cursor string) ([]byte, error)) (items int, _ error) {
	for cursor := ""; items == 0 || cursor != ""; {
		var page struct {
			Items []struct{}
			Next  string `json:"next_cursor"`
		}
		body, err := read(cursor)
		if err := cmp.Or(err, json.Unmarshal(body, &page)); err != nil || len(page.Items) == 0 && page.Next == "" {
			return items, err
		}
		items += len(page.Items)
		cursor = page.Next
	}
	return items, nil
}

// batches sends operations in batches of the largest size.
func (c *plainClient) batches(ctx context.Context, ops []object) (int, error) {
	for part := range slices.Chunk(ops, api.MaxBatchOps) {
		body, err := c.post(ctx, api.PathBatch, object{"ops": part})
		if err != nil {
			return 0, err
		}
		if bytes.Count(body, []byte(`"status":20`)) != len(part) {
			return 0, fmt.Errorf("an operation of a batch has failed: %.500s", body)
		}
	}
	return len(ops), nil
}

func (c *plainClient) post(ctx context.Context, path string, body object) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	return c.send(ctx, http.MethodPost, path, text)
}

// send returns the body of a successful response.
func (c *plainClient) send(ctx context.Context, method, target string, body []byte) ([]byte, error) {
	c.sent++
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.nodes[c.sent%len(c.nodes)]+target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, target, resp.Status, text)
	}
	return text, err
}
