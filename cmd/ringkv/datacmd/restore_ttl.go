package datacmd

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/storage/command"
)

// shortensTTLs reports whether the keys return to where clients use them. An expired session or lock must not be valid there.
func (m move) shortensTTLs() bool { return !m.keepTTL && (m.into == "" || m.into == m.prefix) }

// agedBackup is a backup with the TTLs that its keys get. The command sets them itself, so that nodes of every release get the same keys.
type agedBackup struct {
	io.Reader
	header *backupfile.Header // nil if it cannot be read; the restore then names what is wrong
	aging  *backupfile.Aging  // nil if TTLs stay
}

// age shortens the TTLs of the selected keys, and leaves out those that have expired.
func (m move) age(backup io.Reader) agedBackup {
	backup, header, err := peekHeader(backup)
	if err != nil {
		return agedBackup{Reader: backup}
	}
	var aging *backupfile.Aging
	if m.shortensTTLs() {
		aging = backupfile.NewAging(header, time.Now)
	}
	if aging != nil && m.isPartial() {
		aging.Marks = liverestore.HasEntryForm // they show which keys are journals
	}
	prefix := []byte(m.prefix)
	edit := func(it *command.RestoredItem) bool {
		return !bytes.HasPrefix(it.Key, prefix) || !m.selects(it.Key) || aging.Shorten(it)
	}
	return agedBackup{Reader: backupfile.EditTTLs(backup, edit), header: header, aging: aging}
}

// reportTTLs says what a complete restore has done about TTLs.
func (m move) reportTTLs(b agedBackup, report *restoreReport) {
	if m.shortensTTLs() && b.header != nil && !b.header.HasPlausibleTime(time.Now()) {
		_, _ = fmt.Fprintf(report.stderr, "TTLs were not shortened, because the backup's time, %s, does not fit this machine's clock\n",
			b.header.Created.Format(time.RFC3339))
	}
	expired, _ := b.aging.Expired()
	switch {
	case expired > 0 && m.isPartial():
		report.addf(expiredNote, expired, "--keep-ttl")
	case expired > 0: // the cluster is no longer empty
		report.addf(expiredNote, expired, "--keep-ttl with --all-keys")
	}
}
