package server

import (
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// stampFormat is a JSON string with a time in UTC.
const stampFormat = `"2006-01-02T15:04:05.000Z"`

// coreEdit converts the arguments of an operation that computes a JSON value. completeEdits adds the rest.
func coreEdit(o *api.TxnOp) *command.Edit {
	edit := new(command.Edit)
	if o.Field != "" {
		edit.Field = []byte(o.Field)
	}
	for _, include := range o.Include {
		edit.Members = append(edit.Members, command.EditMember{Name: []byte(include.Name), Key: include.Key})
	}
	if o.Stamp != "" {
		edit.Members = append(edit.Members, command.EditMember{Name: []byte(o.Stamp)})
	}
	return edit
}

// completeEdits adds to r what only this node knows: its limit for values, the time for stamps, IDs for new journals, and whether the
// cluster's level can guard patches. Replicas must use neither their settings, nor clocks, nor chance. All stamps of a transaction are equal.
func completeEdits(r *txn.Request, maxValueBytes int64, now time.Time, level feature.Level) {
	for _, ops := range [...][]command.TxnOp{r.Then, r.Else} {
		for i := range ops {
			if edit := ops[i].Edit; edit != nil {
				edit.MaxBytes = uint32(maxValueBytes)
				setStamp(edit.Members, now)
			}
			if ops[i].Kind == command.OpAppend && level >= feature.ProtectedKeys {
				ops[i].Edit.Journal = max(rand.Uint64(), 1)
			}
			// Other patches have the same result with both kinds. They keep the old one, which needs no leader to have seen the level rise.
			if ops[i].Kind == command.OpPatch && level >= feature.CheckedArguments && jsondoc.HasNumericObject(ops[i].Value) {
				ops[i].Kind = command.OpGuardedPatch
			}
		}
	}
}

// setStamp gives the time to the member without a key, which is the last one.
func setStamp(members []command.EditMember, now time.Time) {
	if last := len(members) - 1; last >= 0 && members[last].Key == nil {
		members[last].Value = now.UTC().AppendFormat(nil, stampFormat)
	}
}
