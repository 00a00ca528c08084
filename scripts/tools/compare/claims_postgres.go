package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"
)

// storeJobs replaces the table, so the queue needs no name, and no dead rows of an earlier measurement remain.
func (p *postgres) storeJobs(ctx context.Context, _ string, due []time.Time) error {
	var rows []byte
	for i, at := range due {
		rows = fmt.Appendf(rows, "%d\t0\t%s\t%s\n", i, at.Format(time.RFC3339Nano), shipmentKey(shipmentPrefix, i))
	}
	cmd := p.psql("--command", "DROP TABLE IF EXISTS jobs",
		"--command", "CREATE TABLE jobs (id int PRIMARY KEY, version int NOT NULL, due timestamptz NOT NULL, shipment text NOT NULL)",
		"--command", "COPY jobs FROM STDIN", "--command", "CREATE INDEX ON jobs (due)", "--command", "VACUUM ANALYZE jobs")
	cmd.Stdin = bytes.NewReader(rows)
	if _, err := output(cmd); err != nil {
		return err
	}
	return p.awaitStandbys(ctx)
}

// dispatch uses a driver, because pgbench cannot report which job it has claimed. Each statement is prepared, and is one transaction.
func (p *postgres) dispatch(ctx context.Context, _ string, log *claimLog) error {
	const (
		claim = "UPDATE jobs SET due = now() + $1, version = version + 1 " +
			"WHERE id = (SELECT id FROM jobs WHERE due < now() ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id, version, shipment"
		finish   = "DELETE FROM jobs WHERE id = $1 AND version = $2"
		meanRest = 250 * time.Millisecond // as in Client.Claim
	)
	conn, err := pgx.Connect(ctx, p.url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for ctx.Err() == nil {
		var job, version int
		err := conn.QueryRow(ctx, claim, jobLease).Scan(&job, &version, nil)
		if errors.Is(err, pgx.ErrNoRows) {
			sleep(ctx, meanRest/2+rand.N(meanRest))
			continue
		}
		if err != nil {
			return err
		}
		log.noteClaim(job)
		deleted, err := conn.Exec(ctx, finish, job, version)
		if err != nil {
			return err
		}
		if deleted.RowsAffected() != 1 {
			return fmt.Errorf("job %d has changed within its lease", job)
		}
	}
	return nil
}
