package main

import (
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

//go:embed postgres.sql
var postgresSchema string

// postgres is a primary with two standbys, one of which must have synced each commit. It holds one trade at a time.
type postgres struct {
	cluster
	bin string   // directory of its programs
	dir string   // for its data and the files of pgbench
	env []string // leads its client programs to the primary
	url string   // leads a driver there
}

func (*postgres) name() string { return "PostgreSQL" }

// start leaves all settings at their defaults, except for replication, addresses, the number of connections and the shared buffers. With
// the default of 128 MB, a page among a million orders would take half as long again. Call stop even if start fails.
func (p *postgres) start(ctx context.Context, dir string, clients int) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	addrs, err := localcluster.FreeAddrs(ctx, localNodes)
	if err != nil {
		return err
	}
	owner, err := unprivileged()
	if err != nil {
		return err
	}
	p.dir = filepath.Join(dir, "postgres")
	password, passwordFile := rand.Text(), filepath.Join(p.dir, "password") // a superuser can run programs, so other users must not connect
	err = errors.Join(os.Mkdir(p.dir, 0o700), os.WriteFile(passwordFile, []byte(password), 0o600))
	if owner != nil {
		err = errors.Join(err, os.Chown(p.dir, int(owner.Uid), -1), os.Chown(passwordFile, int(owner.Uid), -1))
	}
	if err != nil {
		return err
	}
	for i, addr := range addrs {
		host, port, _ := net.SplitHostPort(addr)
		name := fmt.Sprintf("n%d", i+1)
		data := filepath.Join(p.dir, name)
		n := &node{name: name, addr: addr, dir: data, log: data + ".log", owner: owner, forks: true, command: []string{
			filepath.Join(p.bin, "postgres"), "-D", data, "-h", host, "-p", port, "-k", "", "-N", strconv.Itoa(max(100, clients+10)),
			"-c", "synchronous_standby_names=ANY 1 (*)", "-c", "shared_buffers=1GB",
		}}
		create := p.command("pg_basebackup", "-D", data, "--write-recovery-conf", "--checkpoint=fast")
		if i == 0 {
			p.env = []string{"PGHOST=" + host, "PGPORT=" + port, "PGUSER=bench", "PGPASSWORD=" + password, "PGDATABASE=postgres"}
			p.url = fmt.Sprintf("postgres://bench:%s@%s/postgres?sslmode=disable", password, addr)
			create = p.command("initdb", "-D", data, "--username=bench", "--auth=md5", "--pwfile", passwordFile) // connects faster than SCRAM
		}
		create.SysProcAttr = &syscall.SysProcAttr{Credential: owner}
		if _, err := output(create); err != nil {
			return err
		}
		if err := n.start(); err != nil {
			return err
		}
		p.nodes = append(p.nodes, n)
		if err := p.await(ctx, n, fmt.Sprintf("SELECT count(*) = %d FROM pg_stat_replication WHERE sync_state = 'quorum'", i)); err != nil {
			return err
		}
	}
	return nil
}

// unprivileged returns the user nobody if this process is root's, since PostgreSQL refuses to run as root. Otherwise it returns nil.
func unprivileged() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, errUID := strconv.ParseUint(nobody.Uid, 10, 32)
	gid, errGID := strconv.ParseUint(nobody.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(errUID, errGID)
}

// await waits until a query at the primary returns true, while n runs.
func (p *postgres) await(ctx context.Context, n *node, query string) error {
	for {
		answer, err := p.query(query)
		if answer == "t" {
			return nil
		}
		if err := n.check(); err != nil {
			return err
		}
		if !sleep(ctx, probePause) {
			return fmt.Errorf("node %s is not ready: %w", n.name, errors.Join(err, context.Cause(ctx)))
		}
	}
}

// awaitStandbys waits until the standbys have replayed all writes.
func (p *postgres) awaitStandbys(ctx context.Context) error {
	return p.await(ctx, p.nodes[0], "SELECT bool_and(replay_lsn = pg_current_wal_lsn()) FROM pg_stat_replication")
}

// stop uses the signal with which a server also ends its children and frees its shared memory.
func (p *postgres) stop() error {
	for _, n := range p.nodes {
		n.end(syscall.SIGQUIT)
	}
	return os.RemoveAll(p.dir)
}

// command returns a call of one of PostgreSQL's programs. It inherits no environment, which could name another server.
func (p *postgres) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.bin, name), args...)
	cmd.Dir = p.dir
	cmd.Env = append([]string{"LC_ALL=C"}, p.env...)
	return cmd
}

// psql returns a call that prints only the rows of results, and ends at the first error.
func (p *postgres) psql(args ...string) *exec.Cmd {
	return p.command("psql", append([]string{"--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"}, args...)...)
}

func (p *postgres) query(sql string) (string, error) { return output(p.psql("--command", sql)) }

func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd.Path, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (p *postgres) open(_ context.Context, tr *trade) error {
	const fill = "INSERT INTO %s SELECT id, %d FROM generate_series(0, %d - 1) AS id;"
	_, err := p.query(postgresSchema + fmt.Sprintf(fill, "stocks", plenty, tr.stocks) + fmt.Sprintf(fill, "wallets", plenty, tr.wallets()))
	if err != nil {
		return err
	}
	_, err = p.query("VACUUM ANALYZE stocks, wallets")
	return err
}

func (p *postgres) totals(context.Context, *trade) (found totals, err error) {
	answer, err := p.query("SELECT (SELECT sum(amount) FROM stocks), (SELECT coalesce(sum(amount), 0) FROM wallets), count(*) FROM orders")
	if err != nil {
		return totals{}, err
	}
	_, err = fmt.Sscanf(answer, "%d|%d|%d", &found.stocks, &found.wallets, &found.orders)
	return found, err
}

func (p *postgres) serve(ctx context.Context, tr *trade, c crowd) (*result, error) {
	return p.runScript(ctx, c.load, pgbenchScript(tr), fmt.Sprint("--define=stocks=", tr.stocks), fmt.Sprint("--define=wallets=", wallets))
}

// runScript measures a script of pgbench, with further flags.
func (p *postgres) runScript(ctx context.Context, l load, script string, flags ...string) (*result, error) {
	cmd := p.command("pgbench", "--no-vacuum", "--protocol=prepared", "--file=-", "--log", "--log-prefix=requests",
		fmt.Sprint("--client=", l.clients), fmt.Sprint("--jobs=", min(l.clients, runtime.NumCPU())), "--time=3600")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Stdin = strings.NewReader(script)
	connected := func(ctx context.Context) error { // each connection starts a process, which would use up the warm-up
		return p.await(ctx, p.nodes[0], fmt.Sprintf("SELECT count(*) >= %d FROM pg_stat_activity WHERE application_name = 'pgbench'", l.clients))
	}
	return l.runProgram(ctx, &p.cluster, program{cmd, connected, p.takeLog})
}

// takeLog reads and deletes the logs of pgbench, which has one for each thread.
func (p *postgres) takeLog() (log []byte, err error) {
	files, err := filepath.Glob(filepath.Join(p.dir, "requests.*"))
	for _, file := range files {
		part, errRead := os.ReadFile(file)
		log = append(log, part...)
		err = errors.Join(err, errRead, os.Remove(file))
	}
	return log, err
}

// pgbenchScript draws different stocks, each with the same chance, and calls a function of postgres.sql.
func pgbenchScript(tr *trade) string {
	const (
		first  = "\\set a random(0, :stocks - 1)\n\\set wallet random(0, :wallets - 1)\n"
		second = "\\set toB random(1, :stocks - 1)\n\\set b (:a + :toB) % :stocks\n"
		third  = "\\set toC random(1, :stocks - 2)\n\\set c (:a + :toC + CASE WHEN :toC >= :toB THEN 1 ELSE 0 END) % :stocks\n"
		sorted = "\\set low least(:a, :b, :c)\n\\set high greatest(:a, :b, :c)\n\\set middle :a + :b + :c - :low - :high\n"
	)
	switch {
	case !tr.order:
		return first + second + "SELECT transfer(:a, :b);"
	case len(tr.by) == 1:
		return first + "SELECT buy(:wallet, :a);"
	default:
		return first + second + third + sorted + "SELECT buy(:wallet, :low, :middle, :high);"
	}
}
