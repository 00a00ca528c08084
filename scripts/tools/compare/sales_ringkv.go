package main

import (
	"bytes"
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

func (s ringkvShop) withClient(fn func(c *client.Client) error) error {
	c, err := client.New(client.Config{Nodes: s.addrs()})
	if err != nil {
		return err
	}
	defer c.Close()
	return fn(c)
}

func (s ringkvShop) storeSales(ctx context.Context) error {
	err := s.storeRecords(ctx, sizetest.OrderIndexes(salesPrefix), sales, func(i int) client.Item {
		return client.Item{Key: saleKey(i), Value: sizetest.OrderValue(i, 0)}
	})
	if errors.Is(err, client.ErrUpgradePending) {
		return errNoIndexes
	}
	return err
}

// cacheTables reads the files of a node's engine. Some machines evict idle pages from the page cache although memory is free.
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
	o := client.QueryOptions{Equal: []any{sizetest.OrderSeller(i), firstState}, Start: sizetest.OrderCreated(i), Limit: salesPerPage}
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

func (s ringkvShop) serveSales(ctx context.Context, cfg *config, row, way string, l load) (*result, error) {
	bySDK, byHTTP := changeBySDK, changeByHTTP
	if row == rowSalesPage {
		bySDK, byHTTP = pageBySDK, pageByHTTP
	}
	if way == goSDK {
		return cfg.runSDK(ctx, s.cluster, l, 1, bySDK)
	}
	l.step = byHTTP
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
	start := sizetest.OrderCreated(i).Format(time.RFC3339)
	query := fmt.Appendf(nil, `{"equal":[%q,%q],"start":%q,"limit":%d}`, sizetest.OrderSeller(i), firstState, start, salesPerPage)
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
	if items != salesPerPage {
		return fmt.Errorf("a page has %d orders, want %d", items, salesPerPage)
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
