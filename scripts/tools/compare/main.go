// Command compare measures ringkv, etcd and PostgreSQL with the same load, on clusters that it starts on this machine (Linux), and
// prints tables in Markdown. scripts/compare-etcd.sh builds what it needs and calls it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// config is what the flags say.
type config struct {
	systems    []system // in the order in which they are measured
	dir        string   // for the data of the nodes
	rounds     int
	duration   time.Duration // of a measurement; some take a multiple
	sizes      []int         // numbers of keys for the table of sizes
	rows       []string      // of the tables that let one choose
	profiles   string        // directory for CPU profiles; "": none
	points     string        // file for the points of the table orders or scale; "": none
	share      float64       // of a core, for each node of the table scale
	quota      float64       // of a core, for each node of the tables with shops; 0: no limit
	clients    []int         // numbers of clients; nil: those of each table
	partitions []int         // of ringkv in the tables goals, shop and scale
	shapes     []shape       // nil: those of each table
	deadline   time.Duration // of a call through the Go SDK or Python, in the tables with shops; 0: the client's default
	cores      int           // GOMAXPROCS of the nodes of the tables floods and work; 0: the default
	postgres   string        // directory of PostgreSQL's programs; "": do not measure it
	seed       uint64        // of the table breadth
	through    []string      // its interfaces
	inputSizes []string      // of "small" and "large"
	python     string        // directory of the Python client
}

// allRows are the names for -rows.
var allRows = goalRows + "," + shopRows + "," + floodRows + "," + workRows + "," + reportRows + "," + pacingRows + "," +
	bulkRows + "," + claimRows + "," + breadthRows()

// warmup is the load's time before each measurement.
const warmup = time.Second

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	var cfg config
	etcdPath := flag.String("etcd", "", "binary of etcd; none: do not measure it")
	ringkvPath := flag.String("ringkv", "", "binary of ringkv; none: do not measure it")
	otherPath := flag.String("other", "", "binary of another commit of ringkv; none: do not measure one")
	seconds := flag.Int("seconds", 5, "length of a measurement")
	flag.StringVar(&cfg.dir, "dir", "", "empty directory for the data")
	flag.IntVar(&cfg.rounds, "rounds", 2, "rounds in which each system is measured; the tables have the medians")
	cfg.sizes = []int{100_000, 1_000_000, 10_000_000}
	flag.Func("keys", "numbers of keys for the table of sizes, separated by commas", setNumbers(&cfg.sizes))
	cfg.rows = slices.Compact(slices.Sorted(strings.SplitSeq(allRows, ",")))
	flag.Func("rows", "rows of the tables, separated by commas", setSome(&cfg.rows))
	flag.StringVar(&cfg.profiles, "profiles", "", "directory for a CPU profile of each ringkv node in each measurement")
	flag.StringVar(&cfg.points, "points", "", "file for the table orders or scale as CSV, which scripts/tools/plot draws")
	flag.Float64Var(&cfg.share, "share", 0.15, "share of a core for each node of the table scale")
	flag.Float64Var(&cfg.quota, "quota", 0, "share of a core for each node of the tables without etcd; 0: no limit")
	flag.Func("clients", "numbers of clients, separated by commas; in the table scale for each node", setNumbers(&cfg.clients))
	cfg.partitions = []int{partitions, 1}
	flag.Func("partitions", "of ringkv in the tables goals, shop and scale: powers of two up to 64, separated by commas", setNumbers(&cfg.partitions))
	flag.DurationVar(&cfg.deadline, "deadline", 0, "of a call in the tables crowds, callers and hotkeys; 0: the client's default")
	flag.IntVar(&cfg.cores, "cores", 0, "GOMAXPROCS of the nodes of the tables floods and work; 0: the default")
	flag.StringVar(&cfg.postgres, "postgres", "", "directory of PostgreSQL's programs; none: do not measure it")
	flag.StringVar(&cfg.python, "python", "api/python", "directory of the Python client")
	flag.Func("nodes", "clusters of the tables scale and shop, separated by commas; 3x3 is three clusters of three nodes", cfg.setShapes)
	flag.Uint64Var(&cfg.seed, "seed", rand.Uint64N(1_000_000), "for the sizes and keys of the table breadth; default: a new one")
	cfg.through, cfg.inputSizes = strings.Fields(knownInterfaces), []string{"small", "large"}
	flag.Func("through", "interfaces of the table breadth, separated by commas", setSome(&cfg.through))
	flag.Func("size", "of the inputs of the table breadth: small or large", setSome(&cfg.inputSizes))
	flag.Parse()
	cfg.duration = time.Duration(*seconds) * time.Second
	if *etcdPath != "" {
		cfg.systems = append(cfg.systems, etcd(*etcdPath))
	}
	if *otherPath != "" {
		cfg.systems = append(cfg.systems, otherBuild{ringkv(*otherPath)})
	}
	if *ringkvPath != "" {
		cfg.systems = append(cfg.systems, ringkv(*ringkvPath))
	}
	if len(cfg.systems) == 0 || cfg.dir == "" {
		return errors.New("want -dir, and -etcd or -ringkv")
	}
	if cfg.share < 0.05 || cfg.deadline < 0 { // Linux has no quota below 1 ms
		return errors.New("want a -share of at least 0.05, and no negative -deadline")
	}
	if slices.ContainsFunc(cfg.partitions, func(n int) bool { return n < 1 || partitions%n != 0 }) {
		return errors.New("want -partitions with powers of two up to 64, such as 64,16,1")
	}
	if cfg.quota != 0 && cfg.quota < 0.05 {
		return errors.New("want a -quota of 0, or of at least 0.05")
	}
	for _, name := range flag.Args() {
		if err := cfg.measure(ctx, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// setNumbers returns the parser of a flag that lists numbers.
func setNumbers(numbers *[]int) func(string) error {
	return func(list string) error {
		*numbers = nil
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.Atoi(text)
			if err != nil || n < 1 {
				return fmt.Errorf("%q is not a positive number", text)
			}
			*numbers = append(*numbers, n)
		}
		return nil
	}
}

// setSome returns the parser of a flag that selects some of the names in its default.
func setSome(names *[]string) func(string) error {
	all := *names
	return func(list string) error {
		*names = strings.Split(list, ",")
		for _, name := range *names {
			if !slices.Contains(all, name) {
				return fmt.Errorf("unknown name %q: want some of %s", name, strings.Join(all, ","))
			}
		}
		return nil
	}
}

// measure makes the table called name.
func (cfg *config) measure(ctx context.Context, name string) error {
	if name == "breadth" {
		return breadthTable(ctx, cfg)
	}
	make, found := map[string]func(context.Context, *config) (*table, error){
		"goals":      goals,
		"operations": operations, "sizes": sizes, "nodes": nodes, "values": values, "connections": connections, "watchers": watchers,
		"listings": listings, "orders": orders, "scale": scale, "hotkeys": hotkeysTable,
		"shop": shopTable, "neighbors": neighborsTable, "outage": outageTable, "crowds": crowdsTable, "callers": callersTable,
		"puts": putsTable, "uncontended": uncontendedTable, "ledgers": ledgersTable, "floods": floodsTable, "work": workTable,
		"totals": reportsTable, "pacing": pacingTable, "footprint": footprintTable, "bulk": bulkTable, "claims": claimsTable,
	}[name]
	if !found {
		return errors.New("no such table")
	}
	t, err := make(ctx, cfg)
	if len(t.rows) == 0 {
		return cmp.Or(err, errors.New("-rows selects no row of this table"))
	}
	return errors.Join(err, t.print(os.Stdout)) // if it was interrupted, what was measured until then
}

// eachRound calls fn with a new cluster of n nodes of every system in turn, in every round.
func (cfg *config) eachRound(ctx context.Context, n int, fn func(ctx context.Context, c *cluster) error) error {
	for range cfg.rounds {
		for _, s := range cfg.systems {
			c, err := startCluster(ctx, s, n, cfg.dir)
			if err != nil {
				return err
			}
			if strings.HasPrefix(s.name(), "ringkv") {
				c.profiles = cfg.profiles
			}
			if err := errors.Join(fn(ctx, c), c.stop()); err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
		}
	}
	return nil
}

var began = time.Now()

// say reports progress.
func say(parts ...string) {
	fmt.Fprintf(os.Stderr, "%4.0fs  %s\n", time.Since(began).Seconds(), strings.Join(parts, "  "))
}
