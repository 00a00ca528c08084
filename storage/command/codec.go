package command

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
)

// Limits of a command. A command beyond them decodes, but applying it gives StatusInvalid.
const (
	MaxKeyBytes         = 1024
	MaxValueBytes       = 8 << 20 // a cluster can be configured with a lower limit
	MaxContentTypeBytes = 1024
	MaxTTL              = 1 << 52 // milliseconds
	maxClock            = 1 << 52
)

// The first byte of an encoded command is 1 plus its feature level.
const (
	firstCommandFormat  = 1
	newestCommandFormat = firstCommandFormat + byte(feature.Newest)
)

// clockOffset is the position of the clock in an encoded command: after the format and the kind, in 8 bytes.
const clockOffset = 2

// putFlagsOffset is the position of the flags of a put.
const putFlagsOffset = clockOffset + 8

// The flags of a put and a delete. The numbers are on disk: append only.
const (
	flagKeepTTL = 1 << iota
	flagTTL
	flagContentType
	flagIfMatch
	flagIfMatchAny
	flagIfNoneMatch
	flagIfNoneMatchAny
	flagRenewal // since level 8
)

const (
	conditionFlags = flagIfMatch | flagIfMatchAny | flagIfNoneMatch | flagIfNoneMatchAny
	putFlags       = conditionFlags | flagKeepTTL | flagTTL | flagContentType | flagRenewal
)

// Append appends the encoding of c. It omits fields that the kind does not use. A command about a transaction must have Txn, a
// prepare and a single also Txn.Prepare, and a command about a lease must have Lease.
func Append(dst []byte, c *Command) []byte {
	if dst == nil {
		dst = make([]byte, 0, c.size())
	}
	dst = append(dst, firstCommandFormat+byte(c.Level), byte(c.Kind))
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.Clock))
	switch c.Kind {
	case KindPut:
		return appendPut(dst, c)
	case KindDelete:
		return appendCondition(codec.AppendBytes(append(dst, conditionBits(&c.Cond)), c.Key), &c.Cond)
	case KindExpire, KindPurge, KindGC, KindExpireLeases:
		return binary.AppendUvarint(dst, uint64(c.Limit))
	case KindSuspend:
		return appendSwitchover(binary.AppendUvarint(dst, c.Epoch), c)
	case KindTimeline:
		return binary.AppendUvarint(dst, uint64(c.Timeline))
	}
	if IsTxn(c.Kind) {
		return appendTxn(dst, c.Kind, c.Txn)
	}
	if IsLease(c.Kind) {
		return appendLeaseCommand(dst, c.Kind, c.Lease)
	}
	if c.Kind == KindRestore {
		return appendRestore(dst, c.Restore)
	}
	return dst
}

// size is approximately the length of the encoding.
func (c *Command) size() int {
	const head = 48 // beside keys and values
	n := head + len(c.Key) + len(c.Value) + len(c.ContentType)
	if c.Restore != nil {
		n += len(c.Restore.Records)
	}
	if c.Txn != nil {
		n += c.Txn.size()
	}
	return n
}

// SetClock sets the clock of an encoded command in place. The node that receives a request encodes the command, and the leader
// sets the clock when it proposes it. SetClock ignores what is too short to be a command.
func SetClock(b []byte, clock Millis) {
	if len(b) >= clockOffset+8 {
		binary.BigEndian.PutUint64(b[clockOffset:], uint64(clock))
	}
}

// UseLevel raises the level of an encoded command in place, if a later level up to feature.Oldest has a better rule for it. The leader
// calls it when it proposes the command. So the entry says which rule applies, and all replicas use the same one.
func UseLevel(b []byte) {
	level, kind := LevelOf(b), KindOf(b)
	if level < feature.RicherTxns || level >= feature.LargeTouches || kind != KindPrepare && kind != KindSingle {
		return
	}
	touches := false
	if _, _, err := VisitOps(b, func(_ int, op TxnOp) { touches = touches || op.Kind == OpTouch }); err == nil && touches {
		b[0] = firstCommandFormat + byte(feature.LargeTouches)
	}
}

// ClockOf returns the clock of an encoded command, false if b is too short.
func ClockOf(b []byte) (Millis, bool) {
	if len(b) < clockOffset+8 {
		return 0, false
	}
	return Millis(binary.BigEndian.Uint64(b[clockOffset:])), true
}

func appendPut(dst []byte, c *Command) []byte {
	flags := conditionBits(&c.Cond)
	if c.KeepTTL {
		flags |= flagKeepTTL
	}
	if c.TTL != 0 {
		flags |= flagTTL
	}
	if c.ContentType != "" {
		flags |= flagContentType
	}
	if c.Renewal {
		flags |= flagRenewal
	}
	dst = appendCondition(codec.AppendBytes(append(dst, flags), c.Key), &c.Cond)
	if c.TTL != 0 {
		dst = binary.AppendUvarint(dst, uint64(c.TTL))
	}
	if c.ContentType != "" {
		dst = binary.AppendUvarint(dst, uint64(len(c.ContentType)))
		dst = append(dst, c.ContentType...)
	}
	return codec.AppendBytes(dst, c.Value)
}

func conditionBits(c *Condition) byte {
	var flags byte
	if c.IfMatch != nil {
		flags |= flagIfMatch
	}
	if c.IfMatchAny {
		flags |= flagIfMatchAny
	}
	if c.IfNoneMatch != nil {
		flags |= flagIfNoneMatch
	}
	if c.IfNoneMatchAny {
		flags |= flagIfNoneMatchAny
	}
	return flags
}

func appendCondition(dst []byte, c *Condition) []byte {
	if c.IfMatch != nil {
		dst = appendNumbers(dst, c.IfMatch)
	}
	if c.IfNoneMatch != nil {
		dst = appendNumbers(dst, c.IfNoneMatch)
	}
	return dst
}

// appendNumbers appends the length of a list, and its numbers.
func appendNumbers[T ~uint16 | ~uint32 | ~uint64](dst []byte, vs []T) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(vs)))
	for _, v := range vs {
		dst = binary.AppendUvarint(dst, uint64(v))
	}
	return dst
}

// Decode decodes what Append wrote. Byte slices alias b. Everything else is ErrMalformed: an unknown format, kind or flag,
// trailing bytes, or another encoding of the same command.
func Decode(b []byte) (Command, error) {
	d := NewDecoder(b)
	var c Command
	if k := KindOf(b); IsTxn(k) {
		c.Txn = new(Txn)
		if k == KindPrepare || k == KindSingle {
			c.Txn.Prepare = new(Prepare)
		}
	}
	if err := d.command(&c); err != nil {
		return Command{}, err
	}
	return c, nil
}

// DecodeInto is Decode into the caller's memory. c must be empty except for Txn, if the command is about a transaction, and
// Txn.Prepare, if it is a prepare or a single. Their slices are reused. The bounds of additions are appended to bounds.
func DecodeInto(b []byte, c *Command, bounds *[]int64) error {
	d := NewDecoder(b)
	d.bounds = bounds
	return d.command(c)
}

// KindOf returns the kind of an encoded command, KindInvalid if b is none.
func KindOf(b []byte) Kind {
	if len(b) < clockOffset || b[0] < firstCommandFormat || b[0] > newestCommandFormat {
		return KindInvalid
	}
	return Kind(b[1])
}

// LevelOf returns the feature level of an encoded command. Builds below that level stop when they have to apply it, so it must
// not be in a log before the cluster is at the level.
func LevelOf(b []byte) feature.Level {
	if len(b) == 0 || b[0] < firstCommandFormat {
		return 0
	}
	return feature.Level(b[0] - firstCommandFormat)
}

// commandLevel reads the first byte of a command.
func (d *Decoder) commandLevel() feature.Level {
	format := d.Byte()
	if format < firstCommandFormat || format > newestCommandFormat {
		d.Fail(codec.ErrFormat)
	}
	return feature.Level(format - firstCommandFormat)
}

// command decodes into c, see DecodeInto.
func (d *Decoder) command(c *Command) error {
	c.Level = d.commandLevel()
	c.Kind, c.Clock = Kind(d.Byte()), Millis(d.Uint64())
	txn := c.Txn
	c.Txn = nil
	switch c.Kind {
	case KindPut:
		d.put(c)
	case KindDelete:
		flags := d.Flags(conditionFlags)
		c.Key = d.Bytes()
		d.condition(flags, &c.Cond)
	case KindExpire, KindPurge, KindGC, KindExpireLeases:
		c.Limit = d.Uint32()
	default:
		d.rest(c, txn)
	}
	if err := d.Finish(); err != nil {
		return Malformed("command", err)
	}
	return nil
}

func (d *Decoder) rest(c *Command, txn *Txn) {
	switch {
	case IsTxn(c.Kind):
		c.Txn = txn
		d.txn(c.Kind, txn)
	case IsLease(c.Kind):
		c.Lease = d.leaseCommand(c.Kind)
	case c.Kind == KindRestore:
		c.Restore = d.restore(c.Level)
	case c.Kind == KindSuspend && c.Level >= feature.Suspension:
		c.Epoch = d.Uvarint()
		if c.Level >= feature.Switchovers {
			d.switchover(c)
		}
	case c.Kind == KindTimeline && c.Level >= feature.Timelines:
		c.Timeline = d.Uint32()
	case c.Kind == KindCheck, c.Kind == KindGiveUp && c.Level >= feature.LostKeys:
	default:
		d.Fail(errKind)
	}
}

func (d *Decoder) put(c *Command) {
	flags := d.Flags(putFlags)
	c.Key = d.Bytes()
	d.condition(flags, &c.Cond)
	c.KeepTTL, c.Renewal = flags&flagKeepTTL != 0, flags&flagRenewal != 0
	if flags&flagTTL != 0 {
		if c.TTL = Millis(d.Uvarint()); c.TTL == 0 {
			d.Fail(errors.New("a TTL of 0 stands for none"))
		}
	}
	if flags&flagContentType != 0 {
		if c.ContentType = string(d.Bytes()); c.ContentType == "" {
			d.Fail(errors.New("an empty content type stands for none"))
		}
	}
	c.Value = d.Bytes()
}

func (d *Decoder) condition(flags byte, c *Condition) {
	c.IfMatchAny = flags&flagIfMatchAny != 0
	c.IfNoneMatchAny = flags&flagIfNoneMatchAny != 0
	if flags&flagIfMatch != 0 {
		c.IfMatch = d.versions()
	}
	if flags&flagIfNoneMatch != 0 {
		c.IfNoneMatch = d.versions()
	}
}

// versions returns a list that is not nil.
func (d *Decoder) versions() []Version {
	n := d.Count(1)
	vs := make([]Version, 0, n)
	for range n {
		vs = append(vs, Version(d.Uvarint()))
	}
	return vs
}
