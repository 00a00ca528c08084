package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"uuid"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/disk"
)

// Identity says which node the data directory belongs to. It is written before anything else, without a cluster, and again when
// the node becomes a member. Until then the rest of the directory is unfinished and may be deleted.
type Identity struct {
	UUID      string      `json:"uuid"`
	Name      string      `json:"name"`
	ClusterID string      `json:"cluster_id,omitempty"`
	Node      ring.NodeID `json:"node,omitempty"`
}

// Member reports whether the node was admitted to a cluster.
func (id Identity) Member() bool { return id.Node != 0 }

const identityFile = "node.json"

// storedIdentity is the file's content. The checksum prevents that a flipped bit turns one node into another.
type storedIdentity struct {
	Identity
	Sum string `json:"crc32c"` // of the identity in compact JSON, in hex
}

func (id Identity) sum() (string, error) {
	b, err := json.Marshal(id)
	return Checksum(b), err
}

// Load reads the identity of the node called name. It creates a missing directory, and gives an empty one a new identity. A
// directory with data but without an identity is refused.
func Load(dir, name string) (Identity, error) {
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return Identity{}, fmt.Errorf("create data directory: %w", err)
	}
	b, err := os.ReadFile(filepath.Join(dir, identityFile))
	switch {
	case err == nil:
		return parseIdentity(dir, name, b)
	case !errors.Is(err, fs.ErrNotExist):
		return Identity{}, fmt.Errorf("read node identity: %w", err)
	}
	for _, d := range []string{RaftLog(dir), Engine(dir)} {
		if _, err := os.Stat(d); err == nil {
			return Identity{}, fmt.Errorf("%s has no %s but a directory %s: restore the file, or move the directory away to start as a new node. "+keepDirectory,
				dir, identityFile, filepath.Base(d))
		}
	}
	id := Identity{UUID: uuid.New().String(), Name: name}
	return id, id.Save(dir)
}

// StoredName returns the name of the member that dir belongs to, and changes nothing. It returns "" for a node that was never admitted,
// because the cluster may have refused its name. It also does without a readable identity; Load then creates one, or reports the error.
func StoredName(dir string) string {
	b, err := os.ReadFile(filepath.Join(dir, identityFile))
	if err != nil {
		return ""
	}
	id, err := decodeIdentity(b)
	if err != nil || !id.Member() {
		return ""
	}
	return id.Name
}

const keepDirectory = `Keep the directory: if no other node has its keys, "ringkv salvage" saves them`

func parseIdentity(dir, name string, b []byte) (Identity, error) {
	id, err := decodeIdentity(b)
	if err != nil {
		return Identity{}, fmt.Errorf("%s is damaged (%w): move %s away to start as a new node; it gets its replicas from the other nodes. "+keepDirectory,
			filepath.Join(dir, identityFile), err, dir)
	}
	if name != "" && id.Member() && id.Name != name {
		return Identity{}, fmt.Errorf("data directory %s belongs to node %q, not %q: use --name %s (RINGKV_NAME) or no name, or another --data-dir",
			dir, id.Name, name, id.Name)
	}
	if !id.Member() {
		id.Name = name
	}
	return id, nil
}

func decodeIdentity(b []byte) (Identity, error) {
	var stored storedIdentity
	if err := json.Unmarshal(b, &stored); err != nil {
		return Identity{}, err
	}
	sum, err := stored.sum()
	if err == nil && (sum != stored.Sum || stored.UUID == "") {
		err = errors.New("checksum")
	}
	return stored.Identity, err
}

// Save replaces the stored identity. It is durable when Save returns.
func (id Identity) Save(dir string) error {
	sum, err := id.sum()
	if err != nil {
		return fmt.Errorf("encode node identity: %w", err)
	}
	b, err := json.MarshalIndent(storedIdentity{id, sum}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode node identity: %w", err)
	}
	if err := disk.ReplaceFile(filepath.Join(dir, identityFile), append(b, '\n')); err != nil {
		return fmt.Errorf("write node identity: %w", err)
	}
	return nil
}
