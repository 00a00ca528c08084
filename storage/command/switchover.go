package command

import "github.com/ringkv/ringkv/internal/codec"

// MaxSuccessorBytes limits the ID of the cluster that takes over in a switchover.
const MaxSuccessorBytes = 64

// SwitchoverStep says what a KindSuspend does for a switchover. Only partition 0 gets such steps, because it alone decides whether a
// suspension ends or a standby takes over.
type SwitchoverStep uint8

// The steps. The numbers are in raft logs: append only. All but NoSwitchover need feature.Switchovers.
const (
	NoSwitchover     SwitchoverStep = 0 // raises the epoch, unless the partition has a successor
	SwitchoverBegin  SwitchoverStep = 1 // the same; a suspension that begins with it may be canceled
	SwitchoverCancel SwitchoverStep = 2 // the same, but only if the suspension may be canceled
	SwitchoverRecord SwitchoverStep = 3 // stores the first Successor, if Epoch is that of the present suspension
	SwitchoverForce  SwitchoverStep = 4 // raises the epoch, and forgets the successor
)

// appendSwitchover appends the part of a KindSuspend that follows its epoch. A command without a step has none.
func appendSwitchover(dst []byte, c *Command) []byte {
	if c.Switchover == NoSwitchover {
		return dst
	}
	return codec.AppendBytes(append(dst, byte(c.Switchover)), []byte(c.Successor))
}

func (d *Decoder) switchover(c *Command) {
	c.Switchover = SwitchoverStep(d.Enum(byte(SwitchoverForce)))
	c.Successor = string(d.Bytes())
	if c.Switchover == NoSwitchover {
		d.Fail(codec.ErrFormat)
	}
}

// validSwitchover reports whether a KindSuspend names a successor exactly if it records one.
func (c *Command) validSwitchover() bool {
	return (c.Switchover == SwitchoverRecord) == (c.Successor != "") && len(c.Successor) <= MaxSuccessorBytes
}
