package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// peer is PostgreSQL in the table breadth. Each dataset is a table with the columns key and value, and each statement is prepared.
type peer struct {
	*postgres
	conn *pgx.Conn
}

// withPeer calls fn with a new primary and its standbys.
func (cfg *config) withPeer(ctx context.Context, fn func(subject) error) (err error) {
	p := &peer{postgres: &postgres{bin: cfg.postgres}}
	defer func() { err = errors.Join(err, p.stop()) }()
	if err := p.start(ctx, cfg.dir, 1); err != nil {
		return err
	}
	if p.conn, err = pgx.Connect(ctx, p.url); err != nil {
		return err
	}
	return errors.Join(fn(p), p.conn.Close(ctx))
}

func (p *peer) servers() *cluster            { return &p.cluster }
func (p *peer) interfaces(*feature) []string { return []string{""} }

// sql puts the name of a dataset's table in place of TABLE_.
func (d *dataset) sql(text string) string {
	return strings.ReplaceAll(text, "TABLE_", "t"+strings.Trim(d.Prefix, "/"))
}

const (
	amountField = "(value->'amount')::numeric"
	createIndex = "CREATE INDEX TABLE__amount ON TABLE_ ((" + amountField + "), key)"
)

// stage creates the table of a dataset, and encodes its rows for COPY if they may be needed.
func (p *peer) stage(ctx context.Context, d *dataset, f *feature, now state) (state, error) {
	valueType := map[input]string{counters: "bigint", jsonValues: "jsonb", records: "jsonb"}[d.input]
	if valueType == "" {
		valueType = "bytea"
	}
	_, err := p.conn.Exec(ctx, d.sql(`CREATE TABLE IF NOT EXISTS TABLE_ (key text COLLATE "C" PRIMARY KEY, value `+valueType+`)`))
	if err != nil || now != absent && f.needs != absent {
		return now, err
	}
	var rows []byte
	entry := 0
	d.each(func(key string, value []byte) bool {
		if d.journals > 0 {
			entry++
			key = fmt.Sprintf("%s/%019d", key, entry)
		}
		if valueType == "bytea" {
			value = fmt.Appendf(nil, `\\x%x`, value)
		}
		rows = fmt.Appendf(rows, "%s\t%s\n", key, value)
		return true
	})
	d.copyRows = rows
	return now, nil
}

func (p *peer) copyIn(ctx context.Context, d *dataset) (int, error) {
	_, err := p.conn.PgConn().CopyFrom(ctx, bytes.NewReader(d.copyRows), d.sql("COPY TABLE_ FROM STDIN"))
	return d.Count, errors.Join(err, p.exec(ctx, d, "VACUUM ANALYZE TABLE_"))
}

func (p *peer) exec(ctx context.Context, d *dataset, statements ...string) error {
	for _, s := range statements {
		if _, err := p.conn.Exec(ctx, d.sql(s)); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

func (p *peer) prepare(ctx context.Context, d *dataset, from, to state) (err error) {
	switch from {
	case absent:
		_, err = p.copyIn(ctx, d)
	case indexed:
		err = p.exec(ctx, d, "DROP INDEX TABLE__amount")
	case stored:
	}
	switch {
	case err != nil:
		return err
	case to == indexed:
		return p.exec(ctx, d, createIndex, "ANALYZE TABLE_")
	case to == absent:
		return p.exec(ctx, d, "TRUNCATE TABLE_")
	}
	return nil
}

// use vacuums after bulk writes, as autovacuum would a minute later. After single writes that is left to the pruning of pages.
func (p *peer) use(ctx context.Context, d *dataset, j *job.Job) (done job.Result, err error) {
	err = p.exec(ctx, d, "DROP TABLE IF EXISTS scratch", "CREATE TABLE scratch (key text PRIMARY KEY, n bigint, value bytea)")
	if err != nil {
		return done, err
	}
	began := time.Now()
	done.Operations, err = j.Repeat(p.steps(ctx, d, j)[j.Feature])
	done.Elapsed = time.Since(began)
	return done, err
}

// steps returns the counterparts of the features by their names.
func (p *peer) steps(ctx context.Context, d *dataset, j *job.Job) map[string]func() (int, error) {
	const (
		put     = "INSERT INTO TABLE_ VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value"
		putMany = "INSERT INTO TABLE_ SELECT unnest($1::text[]), $2 ON CONFLICT (key) DO UPDATE SET value = excluded.value"
	)
	r, value := j.Random(), j.Value()
	key := func() string { return j.Key(r.IntN(j.Count)) }
	run := func(operations int, sql string, args ...any) (int, error) {
		rows, _ := p.conn.Query(ctx, d.sql(sql), args...) // rows has the error
		rows.Close()                                      // it reads all
		return operations, rows.Err()
	}
	all := func(statements ...string) func() (int, error) {
		return func() (int, error) { return d.Count, p.exec(ctx, d, statements...) }
	}
	copyOut := func(what string) func() (int, error) {
		return func() (int, error) {
			_, err := p.conn.PgConn().CopyTo(ctx, io.Discard, d.sql("COPY "+what))
			return d.Count, err
		}
	}
	inOrder := func() (int, error) { return run(d.Count, "SELECT * FROM TABLE_ ORDER BY key") }
	copyIn := func() (int, error) { return p.copyIn(ctx, d) }
	return map[string]func() (int, error){
		"get": func() (int, error) { return run(1, "SELECT value FROM TABLE_ WHERE key = $1", key()) },
		"put": func() (int, error) { return run(1, put, key(), value) },
		"put-once": func() (int, error) {
			return run(1, "WITH once AS (INSERT INTO scratch (key) VALUES ($3)) "+put, key(), value, fmt.Sprint(r.Uint64()))
		},
		"append": func() (int, error) {
			return run(1, "WITH counter AS (INSERT INTO scratch VALUES ('', 1) ON CONFLICT (key) DO UPDATE SET n = scratch.n + 1 RETURNING n) "+
				"INSERT INTO scratch SELECT n::text, n, $1 FROM counter", value)
		},
		"watch": func() (int, error) { // a notification is too short for a value, so a listener must read that
			_, err := run(1, "WITH put AS ("+put+" RETURNING key) SELECT pg_notify('changes', key) FROM put", j.Key(0), value)
			_, errGet := run(1, "SELECT value FROM TABLE_ WHERE key = $1", j.Key(0))
			return 1, errors.Join(err, errGet)
		},
		"patch": func() (int, error) {
			return run(1, "UPDATE TABLE_ SET value = value || $2 WHERE key = $1", key(), fmt.Sprintf(`{"amount":%d}`, r.IntN(job.MaxAmount)))
		},
		"add": func() (int, error) {
			return run(1, "UPDATE TABLE_ SET value = value + 1 WHERE key = $1 RETURNING value", key())
		},
		"transfer": func() (int, error) {
			accounts := j.Keys(r, 2)
			return run(1, "UPDATE TABLE_ SET value = value + CASE key WHEN $1 THEN -1 ELSE 1 END WHERE key IN ($1, $2)", accounts[0], accounts[1])
		},
		"write16": func() (int, error) { return run(1, putMany, j.Keys(r, job.WideKeys), value) },
		"lock": func() (int, error) { // an advisory lock would not outlive a failover
			_, err := run(1, "INSERT INTO scratch (key) VALUES ($1)", j.Scratch)
			_, errRelease := run(1, "DELETE FROM scratch WHERE key = $1", j.Scratch)
			return 1, errors.Join(err, errRelease)
		},
		"get-many": func() (int, error) {
			return run(j.Batch, "SELECT * FROM TABLE_ WHERE key = ANY($1)", j.Keys(r, j.Batch))
		},
		"put-many": func() (int, error) { return run(j.Batch, putMany, j.Keys(r, j.Batch), value) },
		"entries":  inOrder,
		"consume":  func() (int, error) { return d.Count, p.consume(ctx, d) },
		"import":   copyIn,
		"export":   copyOut("(SELECT * FROM TABLE_ ORDER BY key) TO STDOUT"),
		"list":     inOrder,
		"csv":      copyOut("(SELECT key, value->>'state', value->>'amount' FROM TABLE_ ORDER BY key) TO STDOUT CSV"),
		"du":       all("SELECT split_part(key, '/', 1), count(*), sum(length(key) + pg_column_size(value)) FROM TABLE_ GROUP BY 1"),
		"count":    all("SELECT count(*) FROM TABLE_"),
		"total":    all(fmt.Sprintf("SELECT value->>'state', count(*), sum(%[1]s), min(%[1]s), max(%[1]s) FROM TABLE_ GROUP BY 1", amountField)),
		"backup":   copyOut("TABLE_ TO STDOUT"),
		"index":    all(createIndex, "ANALYZE TABLE_"),
		"query-page": func() (int, error) {
			const page = "SELECT * FROM TABLE_ WHERE " + amountField + " >= $1 ORDER BY " + amountField + ", key LIMIT $2"
			return run(1, page, r.IntN(job.MaxAmount*0.9), job.PageRecords)
		},
		"query":      func() (int, error) { return run(d.Count, "SELECT * FROM TABLE_ ORDER BY "+amountField+", key") },
		"update-all": all(`UPDATE TABLE_ SET value = value || '{"checked":true}'`, "VACUUM TABLE_"),
		"delete":     all("DELETE FROM TABLE_", "VACUUM TABLE_"),
		"restore":    copyIn,
	}
}

// consume handles each journal in transactions of up to 100 entries. Each reads them, and then writes a counter and the position.
func (p *peer) consume(ctx context.Context, d *dataset) error {
	const (
		read   = "SELECT key, value FROM TABLE_ WHERE key > $1 AND key < $2 ORDER BY key LIMIT 100"
		commit = "INSERT INTO scratch VALUES ('handled/' || $1, $2, NULL), ('position/' || $1, 0, $3) " +
			"ON CONFLICT (key) DO UPDATE SET n = scratch.n + excluded.n, value = excluded.value"
	)
	for i := range d.journals {
		journal := fmt.Sprintf("%s{%d}", d.Prefix, i)
		for position, entries := journal+"/", 100; entries == 100; {
			rows, _ := p.conn.Query(ctx, d.sql(read), position, journal+"0") // rows has the error
			tag, err := pgx.ForEachRow(rows, []any{&position, nil}, func() error { return nil })
			entries = int(tag.RowsAffected())
			if err == nil && entries > 0 {
				_, err = p.conn.Exec(ctx, commit, journal, entries, []byte(position))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
