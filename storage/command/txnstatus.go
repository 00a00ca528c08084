package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
)

// TxnStatus is what a participant knows of a transaction.
type TxnStatus struct {
	State   TxnState
	Attempt Attempt // the highest seen, Sealed if there will be none; 0 for TxnAbsent and TxnForgotten
	Reason  Reason  // of TxnNo

	// Decision is the committed decision, DecideAbort if no attempt will ever commit, and Undecided otherwise. For TxnForgotten
	// only the primary knows it, for 15 minutes.
	Decision Decision

	// InDoubt is what a recovery needs, of TxnYes.
	InDoubt *InDoubtTxn
}

// statusOpen is the flag of a TxnStatus with an InDoubtTxn. The number travels between nodes.
const statusOpen = 1

// AppendTxnStatus appends the encoding of s.
func AppendTxnStatus(dst []byte, s *TxnStatus) []byte {
	dst = append(dst, byte(s.State), byte(s.Reason), byte(s.Decision), codec.BoolByte(s.InDoubt != nil)*statusOpen)
	dst = binary.AppendUvarint(dst, uint64(s.Attempt))
	if s.InDoubt != nil {
		dst = AppendInDoubtTxn(dst, s.InDoubt)
	}
	return dst
}

// DecodeTxnStatus decodes what AppendTxnStatus wrote; anything else is ErrMalformed.
func DecodeTxnStatus(b []byte) (TxnStatus, error) {
	d := NewDecoder(b)
	s := TxnStatus{State: TxnState(d.Enum(byte(TxnForgotten))), Reason: Reason(d.Enum(byte(ReasonSuspended))), Decision: d.Decision()}
	flags := d.Flags(statusOpen)
	s.Attempt = Attempt(d.Uint32())
	if flags&statusOpen != 0 {
		s.InDoubt = d.InDoubtTxn()
	}
	if err := d.Finish(); err != nil {
		return TxnStatus{}, Malformed("transaction status", err)
	}
	return s, nil
}
