package jobs

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Cause is the kind of a job's error. Causes travel between nodes and are labels of a metric: add some, and don't rename any.
type Cause string

// The causes.
const (
	NoSpace    Cause = "no_space"
	Damage     Cause = "damage"
	DiskError  Cause = "disk_error"
	Permission Cause = "permission"
	OpenFiles  Cause = "open_files"
	Peers      Cause = "peers"
	Other      Cause = "other"
)

// ErrPeers is wrapped by the error of a job that needs other nodes, and gets no answer from them.
var ErrPeers = errors.New("other nodes do not take part")

// PeerError is ErrPeers for a single node.
type PeerError struct{ Node ring.NodeID }

func (e PeerError) Error() string { return fmt.Sprintf("node %d does not take part", e.Node) }
func (PeerError) Unwrap() error   { return ErrPeers }

func peerOf(err error) ring.NodeID {
	e, _ := errors.AsType[PeerError](err)
	return e.Node
}

func causeOf(err error) Cause {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return NoSpace
	case errors.Is(err, engine.ErrCorrupt):
		return Damage
	case errors.Is(err, syscall.EIO), errors.Is(err, syscall.EROFS):
		return DiskError
	case errors.Is(err, fs.ErrPermission):
		return Permission
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return OpenFiles
	case errors.Is(err, ErrPeers):
		return Peers
	}
	return Other
}
