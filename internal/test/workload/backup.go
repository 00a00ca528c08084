package workload

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

// ValuesOf returns the keys of a backup with their values, for Workload.SawSnapshot.
func ValuesOf(backup []byte) (map[string][]byte, error) {
	values := map[string][]byte{}
	_, err := visitBackup(bytes.NewReader(backup), func(r *command.RestoredRecord) error {
		if r.Item != nil {
			values[string(r.Item.Key)] = bytes.Clone(r.Item.Value)
		}
		return nil
	})
	return values, err
}

// recordsOf describes the keys, idempotency keys and tokens of a backup, without the time that they have left.
func recordsOf(backup io.Reader) (map[string]string, error) {
	all := map[string]string{}
	tokens, err := visitBackup(backup, func(r *command.RestoredRecord) error {
		if it := r.Item; it != nil {
			all[fmt.Sprintf("key %q", it.Key)] = fmt.Sprint(it.Version, it.TTL > 0, it.ContentType, string(it.Value))
		} else {
			all[fmt.Sprintf("idempotency key %x", r.Response.Hash)] = fmt.Sprintf("%x", r.Response.Response)
		}
		return nil
	})
	for _, t := range tokens {
		all["token "+t.Hash] = string(t.Rights)
	}
	return all, err
}

// visitBackup calls visit for each record, and returns the access tokens.
func visitBackup(backup io.Reader, visit func(*command.RestoredRecord) error) ([]backupfile.Token, error) {
	r, err := backupfile.NewReader(backup)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for {
		records, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r.Manifest.Tokens, nil
		}
		if err == nil {
			err = command.VisitRestored(records, visit)
		}
		if err != nil {
			return nil, err
		}
	}
}
