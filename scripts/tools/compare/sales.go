package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

// The rows of the table shop that use indexes. They share a million stored orders. The code calls these sales, because the trades have
// orders of their own.
const (
	rowSalesPage   = "search"
	rowStateChange = "state"
)

const (
	sales        = 1_000_000
	sellers      = sizetest.OrderSellers
	salesPerPage = 50
	firstState   = sizetest.OrderState

	// A page that begins at one of the first pageStarts sales is full.
	pageStarts = sales - salesPerPage*sellers

	salesWarmup = 20 * time.Second
)

// laterStates are the states that a change draws from. For a sale that has one of them, one draw in four changes nothing.
var laterStates = []string{"packed", "shipped", "delivered", "returned"}

// salesShop is a shop with three indexes of its sales: by seller, state and time, by customer and total, and by state and deadline.
type salesShop interface {
	shop
	// storeSales creates the indexes and all sales. It returns when the background work has ended, and the page cache has the data.
	storeSales(ctx context.Context) error
	// serveSales repeats the request of a row. A page begins at a random one of the first pageStarts sales.
	serveSales(ctx context.Context, cfg *config, row, way string, l load) (*result, error)
	// pageAt returns the numbers of the sales on the page that begins at sale i.
	pageAt(ctx context.Context, i int) ([]int, error)
	// changedSales counts the sales that have left firstState.
	changedSales(ctx context.Context) (int, error)
}

// errNoIndexes is returned when a build of ringkv is too old to store sales.
var errNoIndexes = errors.New("this build has no indexes")

// measureSales adds the rows with indexes that -rows has. The pages come first, because they need all sales in firstState.
func (cfg *config) measureSales(ctx context.Context, t *table, shops []shop, sh shape) error {
	if !cfg.wants(rowSalesPage) && !cfg.wants(rowStateChange) {
		return nil
	}
	var indexed []shop
	for _, s := range shops {
		err := storeAndCheckSales(ctx, s.(salesShop))
		switch {
		case errors.Is(err, errNoIndexes):
			say(s.name(), "takes no part in the rows with indexes:", err.Error())
		case err != nil:
			return fmt.Errorf("%s, a million orders: %w", s.name(), err)
		default:
			indexed = append(indexed, s)
		}
	}
	pages, err := cfg.measureSalesRow(ctx, t, indexed, rowSalesPage, fmt.Sprint("page of 50 among a million orders, ", sh))
	if err != nil {
		return err
	}
	for i, o := range pages {
		if o.committed == 0 || o.refused+o.unknown > 0 {
			return fmt.Errorf("%s: the pages have the outcomes %+v, want only full ones", indexed[i].name(), o)
		}
	}
	books, err := cfg.measureSalesRow(ctx, t, indexed, rowStateChange, fmt.Sprint("order that changes state, ", sh))
	for i := 0; i < len(books) && err == nil; i++ {
		err = auditChanges(ctx, indexed[i].(salesShop), books[i])
	}
	return err
}

// storeAndCheckSales requires a page that begins with its first sale, and goes on with the later ones of that seller.
func storeAndCheckSales(ctx context.Context, s salesShop) error {
	if err := s.storeSales(ctx); err != nil {
		return err
	}
	const first = pageStarts - 1
	var want []int
	for i := range salesPerPage {
		want = append(want, first+i*sellers)
	}
	got, err := s.pageAt(ctx, first)
	if err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("a page has the orders %v, want %v", got, want)
	}
	return err
}

// measureSalesRow returns the outcomes at each shop, or none if -rows lacks the row. A long turn that is not measured comes first. It
// fills the caches, and lets PostgreSQL log many of the full pages that follow a checkpoint.
func (cfg *config) measureSalesRow(ctx context.Context, t *table, shops []shop, row, what string) ([]outcomes, error) {
	if !cfg.wants(row) {
		return nil, nil
	}
	books := make([]outcomes, len(shops))
	serve := func(i int, way string, l load) (*result, error) {
		r, err := shops[i].(salesShop).serveSales(ctx, cfg, row, way, l)
		if err == nil {
			books[i].add(r.outcomes)
		}
		return r, err
	}
	for i, s := range shops {
		if _, err := serve(i, plainHTTP, load{clients: clients, duration: salesWarmup, noMemory: true}); err != nil {
			return nil, fmt.Errorf("%s, %s: %w", s.name(), what, err)
		}
	}
	for round := range cfg.rounds {
		for _, n := range cfg.clientCounts(clients) {
			for _, way := range []string{plainHTTP, goSDK} {
				measure := func(i int) (*result, error) { return serve(i, way, cfg.turn(n)) }
				if err := alternate(t, fmt.Sprintf("%s, %d clients, %s", what, n, way), round, shops, measure); err != nil {
					return nil, err
				}
			}
		}
	}
	return books, nil
}

func auditChanges(ctx context.Context, s salesShop, o outcomes) error {
	changed, err := s.changedSales(ctx)
	if err == nil {
		err = checkChanges(changed, o)
	}
	if err != nil {
		return fmt.Errorf("%s, changes of state: %w", s.name(), err)
	}
	say(fmt.Sprintf("%-6s  %d changed orders agree with %d commits and %d unknown outcomes", s.name(), changed, o.committed, o.unknown))
	return nil
}

// checkChanges compares the number of changed sales with the number of different ones that so many random draws hit. pgbench does not
// report what it has drawn. The variance is below the number of draws that repeat a sale, so the margin is over six standard deviations.
func checkChanges(changed int, o outcomes) error {
	hit := func(draws int) float64 { return -sales * math.Expm1(-float64(draws)/sales) }
	low, high := hit(o.committed), hit(o.committed+o.unknown)
	margin := 6 * math.Sqrt(float64(o.committed+o.unknown)-high+1)
	if changed == 0 || float64(changed) < low-margin || float64(changed) > high+margin {
		return fmt.Errorf("%d orders have changed, but the outcomes %+v give about %.0f", changed, o, low)
	}
	return nil
}
