package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// startWithShipments starts the servers, and stores the shipments as jsonb with an index of their depots. Call stop even if it fails.
func (p *postgres) startWithShipments(ctx context.Context, dir string) error {
	if err := p.start(ctx, dir, 1); err != nil {
		return err
	}
	var rows []byte
	for i := range shipments {
		rows = fmt.Appendf(rows, "%s\t%s\n", shipmentKey(shipmentPrefix, i), shipmentValue(i))
	}
	cmd := p.psql("--command", "CREATE TABLE shipments (key text PRIMARY KEY, doc jsonb NOT NULL)", "--command", "COPY shipments FROM STDIN",
		"--command", "CREATE INDEX ON shipments ((doc->>'depot'))", "--command", "VACUUM (FREEZE, ANALYZE) shipments", "--command", "CHECKPOINT",
		"--command", "CREATE EXTENSION pg_prewarm", "--command", "SELECT pg_prewarm('shipments')") // a scan alone uses few shared buffers
	cmd.Stdin = bytes.NewReader(rows)
	if _, err := output(cmd); err != nil {
		return err
	}
	return p.awaitStandbys(ctx)
}

// planSettings returns settings that lead the planner to each of its plans, without and with JIT. Parallel workers would add CPU time.
func planSettings() (all []string) {
	const common = "RESET ALL; SET max_parallel_workers_per_gather = 0; SET work_mem = '256MB';"
	for _, jit := range []string{"SET jit = off;", "SET jit_above_cost = 0;"} {
		for _, grouping := range []string{"SET enable_sort = off;", "SET enable_hashagg = off;"} {
			for _, scan := range []string{
				"SET enable_indexscan = off; SET enable_bitmapscan = off;",
				"SET enable_seqscan = off; SET enable_bitmapscan = off;",
				"SET enable_seqscan = off; SET enable_indexscan = off;",
			} {
				all = append(all, common+jit+grouping+scan)
			}
		}
	}
	return all
}

// prepareReport prepares the statement in a session of its own, with the plan that takes the least CPU time.
func (p *postgres) prepareReport(ctx context.Context, r *report) (askFunc, func() error, error) {
	s, err := p.openSession()
	if err != nil {
		return nil, nil, err
	}
	if err := p.choosePlan(ctx, s, r.sql); err != nil {
		return nil, nil, errors.Join(err, s.close())
	}
	return s.execute, s.close, nil
}

// planTrial is a plan, the settings that lead to it, and the CPU time of its measurements so far.
type planTrial struct {
	plan, settings string
	micros         float64
}

// choosePlan measures each distinct plan of a statement, and leaves the session with the cheapest one. One measurement can mislead on a
// busy machine, so the plans that take less than twice the time of the cheapest get further ones.
func (p *postgres) choosePlan(ctx context.Context, s *session, sql string) error {
	const passes = 3
	var trials []planTrial
	for _, settings := range planSettings() {
		plan, err := s.prepare(settings, sql)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(trials, func(t planTrial) bool { return t.plan == plan }) {
			trials = append(trials, planTrial{plan: plan, settings: settings})
		}
	}
	for range passes {
		for i := range trials {
			if err := p.tryPlan(ctx, s, sql, &trials[i]); err != nil {
				return err
			}
		}
		slices.SortFunc(trials, func(a, b planTrial) int { return cmp.Compare(a.micros, b.micros) })
		least := trials[0].micros
		trials = slices.DeleteFunc(trials, func(t planTrial) bool { return t.micros > 2*least })
	}
	say(p.name(), "uses", trials[0].plan)
	_, err := s.prepare(trials[0].settings, sql)
	return err
}

func (p *postgres) tryPlan(ctx context.Context, s *session, sql string, t *planTrial) error {
	if _, err := s.prepare(t.settings, sql); err != nil {
		return err
	}
	if _, err := s.execute(); err != nil { // the first execution maps the shared buffers
		return err
	}
	r, err := repeatReport(ctx, p, s.execute, time.Second)
	if err != nil {
		return err
	}
	t.micros += busiestCPU.value(r)
	say(fmt.Sprintf("%s  %.1f ms for %s", p.name(), busiestCPU.value(r)/1000, t.plan))
	return nil
}

// session is one connection of psql. It lasts, so that no measurement includes the start of a server process.
type session struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

func (p *postgres) openSession() (*session, error) {
	cmd := p.psql()
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr); err != nil {
		return nil, err
	}
	return &session{cmd, in, bufio.NewScanner(out)}, cmd.Start()
}

func (s *session) close() error { return errors.Join(s.in.Close(), s.cmd.Wait()) }

// prepare replaces the statement that execute runs, and describes its plan.
func (s *session) prepare(settings, sql string) (plan string, _ error) {
	lines, err := s.run(settings + "DEALLOCATE ALL; PREPARE report AS " + sql + "; EXPLAIN EXECUTE report;")
	var steps []string
	for _, line := range lines {
		if step, _, isStep := strings.Cut(line, "  (cost="); isStep || strings.HasPrefix(line, "JIT") {
			steps = append(steps, strings.Trim(step, " ->:"))
		}
	}
	return strings.Join(steps, ", "), err
}

func (s *session) execute() ([]string, error) { return s.run("EXECUTE report;") }

// run returns the lines that some statements print.
func (s *session) run(sql string) (lines []string, _ error) {
	const end = "END"
	if _, err := fmt.Fprintf(s.in, "%s\n\\echo %s\n", sql, end); err != nil {
		return nil, err
	}
	for s.out.Scan() {
		if s.out.Text() == end {
			return lines, nil
		}
		lines = append(lines, s.out.Text())
	}
	return nil, fmt.Errorf("psql has ended during %s", sql)
}
