package serve

import (
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/ringkv/ringkv/cmd/ringkv/cgroup"
	"github.com/ringkv/ringkv/internal/load/budget"
)

func (c *Config) checkMemory() error {
	if c.MemoryBytes != 0 && c.MemoryBytes < budget.MinBytes {
		return fmt.Errorf("--memory-bytes %d: want %d or more, or 0 for the default", c.MemoryBytes, budget.MinBytes)
	}
	return nil
}

// settleMemory replaces a MemoryBytes of 0 by the default. root is the file system, in which it finds the limit of the cgroup.
func (c *Config) settleMemory(root fs.FS, log *slog.Logger) {
	machine, limit := machineMemory(root), cgroup.MemoryLimit(root)
	if machine > 0 && limit >= machine {
		limit = 0 // it limits nothing
	}
	switch {
	case c.MemoryBytes > 0:
	case limit > 0:
		c.MemoryBytes = limit
	default:
		c.MemoryBytes = max(machine/2, budget.MinBytes)
	}
	c.MemoryBytes = min(c.MemoryBytes, addressableMemory)
	if limit > 0 && limit < max(c.MemoryBytes, budget.MinBytes) {
		log.Warn("the cgroup allows less memory than this node may use, so large requests can get it killed; raise the limit",
			"cgroup_bytes", limit, "needed_bytes", max(c.MemoryBytes, budget.MinBytes))
	}
}
