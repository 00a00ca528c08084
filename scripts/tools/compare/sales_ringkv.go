package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

const salesPrefix = "sales/"

func saleKey(i int) string { return salesPrefix + strconv.Itoa(i) }

// saleValue returns a record of about 250 bytes.
func saleValue(i int) []byte {
	const format = `{"number":"DE%010d","seller":%q,"customer":"c%d","state":%q,"total":%d.%02d,"created":%q,"due":%q,` +
		`"items":[{"article":"a%d","count":1},{"article":"a%d","count":2}],"note":"%x"}`
	created, random := saleCreated(i), sizetest.Scatter(i)
	return fmt.Appendf(nil, format, i, saleSeller(i), random%100_000, firstState, random%500, random%100, created.Format(time.RFC3339),
		created.Add(48*time.Hour).Format(time.RFC3339), random%9973, random%7919, random>>40)
}

func salesIndexes() []api.Index {
	state := api.IndexField{Field: "/state"}
	return []api.Index{
		{Name: "by-seller", Prefix: salesPrefix, Fields: []api.IndexField{{Field: "/seller"}, state, {Field: "/created", Type: "time"}}},
		{Name: "by-customer", Prefix: salesPrefix, Fields: []api.IndexField{{Field: "/customer"}, {Field: "/total", Type: "number"}}},
		{Name: "by-due", Prefix: salesPrefix, Fields: []api.IndexField{state, {Field: "/due", Type: "time"}}},
	}
}

func (s ringkvShop) withClient(fn func(c *client.Client) error) error {
	c, err := client.New(client.Config{Nodes: s.addrs()})
	if err != nil {
		return err
	}
	defer c.Close()
	return fn(c)
}

func (s ringkvShop) storeSales(ctx context.Context) error {
	err := s.withClient(func(c *client.Client) error {
		for _, x := range salesIndexes() {
			if err := c.CreateIndex(ctx, x); err != nil {
				return err
			}
		}
		_, err := c.Import(ctx, func(yield func(client.Item, error) bool) {
			for i := range sales {
				if !yield(client.Item{Key: saleKey(i), Value: saleValue(i)}, nil) {
					return
				}
			}
		}, client.ImportOptions{})
		return err
	})
	if errors.Is(err, client.ErrUpgradePending) {
		return errNoIndexes
	}
	for _, n := range s.nodes {
		sizetest.AwaitQuiet(n.process.Process.Pid, 2*time.Second)
		err = cmp.Or(err, n.cacheTables())
	}
	return err
}

// cacheTables reads the files of a node's engine. The engine writes them past the page cache, whereas PostgreSQL leaves its data there.
func (n *node) cacheTables() error {
	files, err := filepath.Glob(filepath.Join(n.dir, n.engine, "*.sst"))
	for _, file := range files {
		if _, err := os.ReadFile(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

func queryPageAt(ctx context.Context, c *client.Client, i int) ([]client.Item, error) {
	o := client.QueryOptions{Equal: []any{saleSeller(i), firstState}, Start: saleCreated(i), Limit: salesAPage}
	items, _, err := c.QueryPage(ctx, "by-seller", o)
	return items, err
}

func (s ringkvShop) pageAt(ctx context.Context, i int) (numbers []int, err error) {
	err = s.withClient(func(c *client.Client) error {
		items, err := queryPageAt(ctx, c, i)
		for _, item := range items {
			n, _ := strconv.Atoi(strings.TrimPrefix(item.Key, salesPrefix))
			numbers = append(numbers, n)
		}
		return err
	})
	return numbers, err
}

func (s ringkvShop) changedSales(ctx context.Context) (changed int, err error) {
	err = s.withClient(func(c *client.Client) error {
		for _, state := range laterStates {
			for _, err := range c.Query(ctx, "by-due", client.QueryOptions{Equal: []any{state}, KeysOnly: true}) {
				if err != nil {
					return err
				}
				changed++
			}
		}
		return nil
	})
	return changed, err
}

func (s ringkvShop) serveSales(ctx context.Context, row string, l load, sdk bool) (*result, error) {
	if sdk {
		return new(config).runSDK(ctx, s.cluster, l, 1, map[string]step{rowSalesPage: pageBySDK, rowStateChange: changeBySDK}[row])
	}
	l.step = map[string]step{rowSalesPage: pageByHTTP, rowStateChange: changeByHTTP}[row]
	return l.runPlain(ctx, s.cluster, func() transport { return directTransport{} })
}

func pageBySDK(ctx context.Context, w *worker) error {
	items, err := queryPageAt(ctx, w.store.(sdkStore).client, w.rand.IntN(pageStarts))
	if err != nil {
		return err
	}
	return requireFullPage(len(items))
}

// pageByHTTP reads the answer without decoding it, as pgbench does.
func pageByHTTP(ctx context.Context, w *worker) error {
	ctx, cancel := context.WithTimeout(ctx, buyerPatience)
	defer cancel()
	i := w.rand.IntN(pageStarts)
	query := fmt.Appendf(nil, `{"equal":[%q,%q],"start":%q,"limit":%d}`, saleSeller(i), firstState, saleCreated(i).Format(time.RFC3339), salesAPage)
	resp, err := w.store.(*httpStore).send(ctx, http.MethodPost, api.PathIndexes+"/by-seller/"+api.IndexQueryPath, query)
	if err != nil {
		return err
	}
	w.answer.Reset()
	_, err = w.answer.ReadFrom(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	return requireFullPage(bytes.Count(w.answer.Bytes(), []byte(`{"key":`)))
}

func requireFullPage(items int) error {
	if items != salesAPage {
		return fmt.Errorf("a page has %d orders, want %d", items, salesAPage)
	}
	return nil
}

func drawChange(w *worker) (key string, patch json.RawMessage) {
	return saleKey(w.rand.IntN(sales)), fmt.Appendf(nil, `{"state":%q}`, laterStates[w.rand.IntN(len(laterStates))])
}

func changeBySDK(ctx context.Context, w *worker) error {
	_, err := w.store.(sdkStore).client.Transact(ctx, client.NewTxn().Patch(drawChange(w)))
	return err
}

func changeByHTTP(ctx context.Context, w *worker) error {
	key, patch := drawChange(w)
	return post(ctx, w.store, []api.TxnOp{{Kind: api.OpPatch, Key: []byte(key), Value: patch}})
}
