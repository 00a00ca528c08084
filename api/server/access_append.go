package server

import (
	"cmp"
	"fmt"
	"regexp"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
)

// mayAppend returns an api.ErrForbidden unless sender may execute an append, and read the keys that it includes.
func mayAppend(sender *api.Token, op *command.TxnOp) error {
	if err := mayExtendJournal(sender, op); err != nil {
		return err
	}
	for _, member := range op.Edit.Members {
		if member.Key == nil {
			continue
		}
		if err := may(sender, "read", string(member.Key)); err != nil {
			return err
		}
	}
	return nil
}

var entrySuffix = regexp.MustCompile(`/[0-9]{19}$`)

// mayExtendJournal judges the permissions for the journal of an append. A permission for the counter is a prefix of the entries too.
//
// The permission "append" must not change or remove an entry. An append could do that in two ways, which therefore need "write". A TTL
// deletes its entry later. And an append to an entry whose value is a number takes that for a counter, and adds 1 to it.
// Only the partition knows whether any other number is a counter, so the operation tells it whether the sender lacks "write".
func mayExtendJournal(sender *api.Token, op *command.TxnOp) error {
	key := string(op.Key)
	lacksAppend, lacksWrite := may(sender, "append", key), may(sender, "write", key)
	op.Edit.AppendOnly = lacksWrite != nil
	switch {
	case lacksAppend != nil && lacksWrite != nil && len(sender.Append) > 0: // name the permission that this token is meant to use
		return lacksAppend
	case lacksAppend != nil: // "read" and "write" together permit an append too
		return cmp.Or(may(sender, "read", key), lacksWrite)
	case lacksWrite == nil:
		return nil
	case op.TTL != 0:
		return fmt.Errorf("%w: the permission to append does not let an entry expire, so leave out the ttl", lacksWrite)
	case entrySuffix.MatchString(key):
		return fmt.Errorf("%w: a key that ends in / and 19 digits may be an entry, so give the journal another name", lacksWrite)
	}
	return nil
}
