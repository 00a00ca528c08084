// Package demo runs the transactions of an example business on a cluster, and then checks the data.
//
// There are three businesses: bank, shop and delivery. Several workers run transactions on the same keys at the same time. At the
// end, the run reads a consistent snapshot of all keys, and checks the invariants of the business. All keys of a run have their own
// prefix, and are deleted at the end unless Config.Keep is set.
//
// Nodes may be killed during the run, as long as each partition has a majority. Every transaction has an idempotency key, or writes
// a key of its own, so that it can be sent again after a lost response and is still applied only once. If its outcome stays unknown, the checks accept both
// outcomes.
package demo

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// Config describes a run. Zeros mean the defaults.
type Config struct {
	Business string             // one of Businesses
	Clients  int                // number of workers; default 8, at most 1000
	Size     int                // number of accounts, thousands of pieces in stock, or parcels; default 20, 2 to 500
	Duration time.Duration      // how long the workers run transactions; default 10 s
	Count    int64              // total number of transactions; 0: limited by Duration instead
	Keep     bool               // keep the keys at the end
	Options  []client.TxnOption // additional options for every transaction

	// Progress, if set, is called every 200 ms while the workers run, with the finished part of the work, from 0 to 1, and the
	// counts so far.
	Progress func(part float64, now Tally)
}

// Businesses returns the valid values of Config.Business.
func Businesses() []string { return []string{"bank", "shop", "delivery"} }

func (cfg Config) withDefaults() Config {
	cfg.Clients, cfg.Size, cfg.Duration = cmp.Or(cfg.Clients, 8), cmp.Or(cfg.Size, 20), cmp.Or(cfg.Duration, 10*time.Second)
	if cfg.Progress == nil {
		cfg.Progress = func(float64, Tally) {}
	}
	return cfg
}

func (cfg *Config) validate() error {
	const maxClients, maxSize = 1000, 500
	switch {
	case cfg.Clients < 1 || cfg.Clients > maxClients:
		return fmt.Errorf("%d clients: want 1 to %d", cfg.Clients, maxClients)
	case cfg.Size < 2 || cfg.Size > maxSize:
		return fmt.Errorf("size %d: want 2 to %d", cfg.Size, maxSize)
	case cfg.Duration < 0 || cfg.Count < 0:
		return errors.New("duration and count must not be negative")
	}
	return nil
}

// business is one of the example businesses. All workers call step concurrently.
type business interface {
	// initial returns the initial values by key.
	initial() map[string][]byte
	// step runs one transaction.
	step(ctx context.Context, w *worker) error
	// check checks the invariants on a snapshot of all keys, given the outcomes that the workers saw.
	check(s snapshot, workers []*worker) []Check
}

func newBusiness(cfg *Config, prefix string) (business, error) {
	switch cfg.Business {
	case "bank":
		return newBank(prefix, cfg.Size), nil
	case "shop":
		return newShop(prefix, cfg.Size), nil
	case "delivery":
		return newDelivery(prefix, cfg.Size), nil
	default:
		return nil, fmt.Errorf("unknown business %q: want %s", cfg.Business, strings.Join(Businesses(), ", "))
	}
}

// Check is the result of checking one invariant.
type Check struct {
	Name   string `json:"name"`
	Kept   bool   `json:"kept"`
	Detail string `json:"detail"`
}

// newCheck returns a check that passes if there are no violations.
func newCheck(name, detail string, violations []string) Check {
	if len(violations) == 0 {
		return Check{Name: name, Kept: true, Detail: detail}
	}
	const limit = 3
	text := strings.Join(violations[:min(len(violations), limit)], "; ")
	if len(violations) > limit {
		text += fmt.Sprintf("; and %d more", len(violations)-limit)
	}
	return Check{Name: name, Detail: text}
}

// ErrBroken is returned, together with the report, if a check has failed.
var ErrBroken = errors.New("the data is inconsistent")

// Run runs cfg on the cluster of c.
func Run(ctx context.Context, c *client.Client, cfg Config) (*Report, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	const letters = 10
	prefix := "demo/" + strings.ToLower(rand.Text()[:letters]) + "/"
	b, err := newBusiness(&cfg, prefix)
	if err != nil {
		return nil, err
	}
	r := &run{cfg: cfg, client: c, prefix: prefix, business: b}
	report, err := r.execute(ctx)
	if cfg.Keep {
		return report, err
	}
	return report, errors.Join(err, r.cleanUp(ctx))
}

// Report is the result of a run.
type Report struct {
	Business string  `json:"business"`
	Prefix   string  `json:"prefix"` // of all keys of the run
	Clients  int     `json:"clients"`
	Size     int     `json:"size"`
	Seconds  float64 `json:"seconds"` // how long the workers ran
	Tally
	PerSecond float64 `json:"committed_per_second"`
	P50Ms     float64 `json:"p50_ms"` // latency of committed transactions, including retries
	P99Ms     float64 `json:"p99_ms"`
	MaxMs     float64 `json:"max_ms"`
	Keys      int     `json:"keys"`       // number of keys in the snapshot
	ReadIn    string  `json:"checked_by"` // how the snapshot was read
	Checks    []Check `json:"checks"`
}

// err returns ErrBroken with the names of the failed checks, or nil.
func (r *Report) err() error {
	var names []string
	for _, c := range r.Checks {
		if !c.Kept {
			names = append(names, c.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrBroken, strings.Join(names, ", "))
}
