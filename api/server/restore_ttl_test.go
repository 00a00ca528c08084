package server_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
)

// backupOfSessions returns a backup in which s/short has a TTL of a minute, and s/long one of three hours.
func backupOfSessions(t *testing.T, h backupfile.Header) string {
	t.Helper()
	var file bytes.Buffer
	h.ID = 5
	w, err := backupfile.NewWriter(&file, h)
	zstd, zstdErr := backupfile.NewCompressor()
	if err := errors.Join(err, zstdErr); err != nil {
		t.Fatal(err)
	}
	records := command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte("s/short"), Version: 1, TTL: 60_000})
	records = command.AppendRestoredItem(records, &command.RestoredItem{Key: []byte("s/long"), Version: 2, TTL: 3 * 3_600_000})
	if err := errors.Join(w.Write(&backupfile.Records{Keys: 2, Bytes: 13, Compressed: zstd.Compress(records)}), w.Close(2, nil)); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestRestoreRevivesNoExpiredKey(t *testing.T) {
	for name, c := range map[string]struct {
		query, into string
		header      backupfile.Header
		age         time.Duration // 0 leaves the backup without a time
		shortens    bool
	}{
		"a whole backup":        {age: time.Hour, shortens: true},
		"a prefix":              {query: "?prefix=s/", age: time.Hour, shortens: true},
		"a backup of a prefix":  {query: "?prefix=s/", header: backupfile.Header{Prefix: []byte("s/")}, age: time.Hour, shortens: true},
		"into the same prefix":  {query: "?prefix=s/&into=s/", age: time.Hour, shortens: true},
		"into another prefix":   {query: "?into=old/", into: "old/", age: time.Hour},
		"keepttl":               {query: "?keepttl=true", age: time.Hour},
		"keepttl with a prefix": {query: "?prefix=s/&keepttl=true", age: time.Hour},
		"no time":               {},
		"from the command":      {header: backupfile.Header{KeepTTL: true}, age: time.Hour},
		"from release 0.9.0":    {query: "?prefix=s/", header: backupfile.Header{Prefix: []byte("s/")}, age: time.Hour + time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Virtual(t, func(t *testing.T) {
				n := startNode(t, cluster.Config{Partitions: 1})
				txns := wholenode.StartTxns(n, slog.New(slog.DiscardHandler))
				t.Cleanup(txns.Close)
				s := nodeServer(t, server.Config{}, n, txns)
				if c.age != 0 {
					c.header.Created = time.Now().Truncate(time.Second).Add(-c.age)
				}
				wantBody, wantStatus, wantTTL := `{"keys":2,`, http.StatusOK, 3*time.Hour
				if c.shortens {
					wantBody, wantStatus, wantTTL = `{"keys":1,"bytes":6,"expired":1}`, http.StatusNotFound, 2*time.Hour
				}
				w := do(t, s, call{method: "POST", target: api.PathRestore + c.query, body: backupOfSessions(t, c.header)})
				if !strings.HasPrefix(w.Body.String(), wantBody) {
					t.Fatalf("the restore: %d %s", w.Code, w.Body)
				}
				if w := do(t, s, call{method: "GET", target: api.PathKV + "/" + c.into + "s/short"}); w.Code != wantStatus {
					t.Errorf("the short session: %d, want %d", w.Code, wantStatus)
				}
				w = do(t, s, call{method: "GET", target: api.PathKV + "/" + c.into + "s/long"})
				if ttl, err := time.ParseDuration(w.Header().Get(api.HeaderTTLMs) + "ms"); err != nil || ttl.Round(time.Minute) != wantTTL {
					t.Errorf("the long session has %v left, %v; want %v", ttl, err, wantTTL)
				}
			})
		})
	}
}
