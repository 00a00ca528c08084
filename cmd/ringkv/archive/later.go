package archive

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

// hindsight is what the files after a restore point say about its cluster.
type hindsight struct {
	newest  *backupfile.Manifest // of the newest intact file; nil if there is none
	damaged int                  // files that are newer than that one
}

// hindsightOf reads the newest intact file among those after a restore point. Damage there must not prevent the restore of an earlier one.
func (a *Archive) hindsightOf(ctx context.Context, later []File) (h hindsight, _ error) {
	for _, file := range slices.Backward(later) {
		manifest, err := a.readManifest(ctx, file.named())
		if err == nil {
			h.newest = manifest
			break
		}
		if !isDueToFiles(err) {
			return h, withoutFile(ctx, err)
		}
		h.damaged++
	}
	return h, nil
}

// highest returns the highest version that the cluster has given out. Clients may still hold the fencing tokens of the later files.
func (h hindsight) highest(own *backupfile.Manifest) uint64 {
	if h.newest == nil {
		return own.HighestVersion
	}
	return max(own.HighestVersion, h.newest.HighestVersion)
}

// tokens returns the access tokens of a restore point, without those that were revoked or have expired since.
func (h hindsight) tokens(own *backupfile.Manifest) []backupfile.Token {
	if h.newest == nil {
		return own.Tokens
	}
	valid := make(map[string]bool, len(h.newest.Tokens))
	for _, t := range h.newest.Tokens {
		valid[t.Hash] = true
	}
	return slices.DeleteFunc(slices.Clone(own.Tokens), func(t backupfile.Token) bool { return !valid[t.Hash] })
}
