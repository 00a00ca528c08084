package backups

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

func TestRestoreKeepsFewRecordsOfManyPartitions(t *testing.T) {
	const partitions = 4096
	kept, record := 0, make([]byte, 10<<10)
	l := newLoads(partitions, func(_ ring.PartitionID, records []byte) { kept -= len(records) })
	for p := range ring.PartitionID(partitions) {
		kept += len(record)
		if l.add(p, record); kept > maxPendingBytes {
			t.Fatalf("%d bytes are kept after %d records", kept, p+1)
		}
	}
	if l.flushAll(); kept != 0 {
		t.Errorf("%d bytes were not sent", kept)
	}
}

func TestRestoreFloor(t *testing.T) {
	const day = 86_400_000_000 // in microseconds
	made := time.Date(2026, 3, 1, 2, 15, 0, 0, time.UTC)
	clock := uint64(made.UnixMicro())
	for name, c := range map[string]struct {
		highest      uint64
		created, now time.Time
		want         command.Version
		err          error
	}{
		"a second later":                                   {7, made, made.Add(time.Second), command.Version(clock + 1_000_000), nil},
		"the clock is an hour behind":                      {7, made, made.Add(-time.Hour), command.Version(clock - day/24), nil},
		"the clock is years behind":                        {7, made, time.Unix(0, 0), 7 + 1<<40, nil},
		"a backup without a time":                          {7, time.Time{}, made, command.Version(clock), nil},
		"a backup of a restored cluster":                   {clock - 5, made, made, command.Version(clock), nil},
		"versions ahead of the clock":                      {clock + 5, made, made.Add(time.Microsecond), command.Version(clock + 5 + 1<<40 + day + 1), nil},
		"a restored cluster, and the clock is days behind": {clock - 3*day, made, made.AddDate(0, 0, -2), command.Version(clock - 3*day + 1<<40), nil},
		"the clock is far ahead":                           {7, made, made.AddDate(400, 0, 0), 0, router.ErrUnavailable},
		"no versions are left":                             {1<<53 - 1<<40, made, made, 0, ErrBadBackup},
		"the sum would overflow":                           {1<<64 - 1, made, made, 0, ErrBadBackup},
	} {
		if got, err := restoreFloor(c.highest, c.created, c.now); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %d, %v; want %d, %v", name, got, err, c.want, c.err)
		}
	}
}
