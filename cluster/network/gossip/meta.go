package gossip

import (
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// Meta is the metadata that a node sends about itself. Its encoding has at most 512 bytes; 51 are used without the strings.
type Meta struct {
	Cluster [16]byte    // zero: not a member yet
	UUID    [16]byte    // never zero
	Node    ring.NodeID // 0: not a member yet
	Epoch   uint64      // of the cluster metadata that the node has applied
	HTTP    string      // host:port of its API
	Peer    string      // host:port of its peer port
	Name    string
	LowDisk bool // the disk is nearly full, so other nodes should lead
	// FullDisk: the node stores nothing, not even deletes.
	FullDisk bool
	// TightDisk: the node's free space is what deletes need, or less.
	TightDisk bool
	// Security is text for operators: how the node is secured. It is left out if the encoding would be too long. "" if the node's build
	// does not send it.
	Security string
}

// metaVersion is the first byte of the encoding.
const metaVersion = 1

var errMalformed = errors.New("gossip: malformed metadata")

// name returns the node's name in memberlist.
func (m Meta) name() string {
	return hex.EncodeToString(m.UUID[:])
}

// append appends the encoding: version u8; cluster ID and node UUID, 16 bytes each; node ID and epoch as uvarints; HTTP address,
// peer address and name, each with a uvarint length; flags u8, bit 0: LowDisk, bit 1: FullDisk, bit 2: TightDisk; Security with a uvarint
// length, which the first versions lack. Later versions may only append fields; decoders ignore unknown ones.
// The error is ErrMetaTooLarge.
func (m Meta) append(dst []byte) ([]byte, error) {
	start := len(dst)
	dst = append(dst, metaVersion)
	dst = append(dst, m.Cluster[:]...)
	dst = append(dst, m.UUID[:]...)
	dst = codec.AppendUvarints(dst, uint64(m.Node), m.Epoch)
	for _, s := range []string{m.HTTP, m.Peer, m.Name} {
		dst = codec.AppendBytes(dst, []byte(s))
	}
	dst = append(dst, codec.BoolByte(m.LowDisk)*flagLowDisk|codec.BoolByte(m.FullDisk)*flagFullDisk|codec.BoolByte(m.TightDisk)*flagTightDisk)
	if n := len(dst) - start; n > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrMetaTooLarge, n, memberlist.MetaMaxSize)
	}
	short := len(dst)
	dst = codec.AppendBytes(dst, []byte(m.Security))
	if len(dst)-start > memberlist.MetaMaxSize {
		return dst[:short], nil
	}
	return dst, nil
}

// decodeMeta decodes a Meta and ignores fields that later versions appended.
func decodeMeta(b []byte) (m Meta, _ error) {
	d := codec.NewDecoder(b)
	version := d.Byte()
	d.Fixed(m.Cluster[:])
	d.Fixed(m.UUID[:])
	m.Node, m.Epoch = ring.NodeID(d.Uint32()), d.Uvarint()
	m.HTTP, m.Peer, m.Name = string(d.Bytes()), string(d.Bytes()), string(d.Bytes())
	flags := d.Byte() // later versions may use the other bits
	if d.Err != nil || version != metaVersion {
		return Meta{}, errMalformed
	}
	m.LowDisk, m.TightDisk, m.FullDisk = flags&flagLowDisk != 0, flags&flagTightDisk != 0, flags&flagFullDisk != 0
	m.Security = string(d.Bytes()) // "" from the first versions
	return m, nil
}

const (
	flagLowDisk = 1 << iota
	flagFullDisk
	flagTightDisk
)
