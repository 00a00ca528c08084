package catalog

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/api/redis/script"
	"github.com/ringkv/ringkv/ring"
)

const (
	maxScripts      = 1000
	parallelFetches = 64 // of one call of Exist
)

// Add keeps a script. Its compiled form takes up to a hundred times the memory, and is dropped earlier.
func (c *Catalog) Add(digest string, source []byte, compiled *script.Script) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sources.put(digest, source, len(source))
	c.compiled.put(digest, compiled, compiled.Size())
}

// Compiled returns a script if this node has it in compiled form, else nil.
func (c *Catalog) Compiled(digest string) *script.Script {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.sources.get(digest); !ok {
		return nil
	}
	compiled, _ := c.compiled.get(digest)
	return compiled
}

// Source returns the source of a script from this node or another one, and false if none that answers has it.
func (c *Catalog) Source(ctx context.Context, digest string) ([]byte, bool) {
	source, ok := c.source(digest)
	if !ok {
		c.askAll(ctx, append([]byte{askSource}, digest...), func(_ ring.NodeID, answer []byte) bool {
			source, ok = slices.Clone(answer[1:]), script.Digest(answer[1:]) == digest
			return ok
		})
	}
	return source, ok
}

func (c *Catalog) source(digest string) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sources.get(digest)
}

// Exist reports for each digest whether this node has its script, after it has fetched those that other nodes have. A client relies on
// the answer, and the other node may stop.
func (c *Catalog) Exist(ctx context.Context, digests []string) []bool {
	var missing []string
	for _, digest := range digests {
		if _, ok := c.source(digest); !ok && len(digest) == script.DigestLen {
			missing = append(missing, digest)
		}
	}
	if len(missing) > 0 {
		c.fetch(ctx, c.holders(ctx, missing))
	}
	exist := make([]bool, len(digests))
	for i, digest := range digests {
		_, exist[i] = c.source(digest)
	}
	return exist
}

// holders returns, for each script that another node has, the first one that says so.
func (c *Catalog) holders(ctx context.Context, digests []string) map[string]ring.NodeID {
	digests = slices.Compact(slices.Sorted(slices.Values(digests)))
	holders := make(map[string]ring.NodeID)
	c.askAll(ctx, append([]byte{askExists}, strings.Join(digests, "")...), func(from ring.NodeID, answer []byte) bool {
		for i, digest := range digests {
			if _, known := holders[digest]; !known && i < len(answer) && answer[i] == found {
				holders[digest] = from
			}
		}
		return len(holders) == len(digests)
	})
	return holders
}

// fetch gets the sources of scripts from their holders, and keeps those that arrive before ctx ends.
func (c *Catalog) fetch(ctx context.Context, holders map[string]ring.NodeID) {
	var fetching sync.WaitGroup
	places := make(chan struct{}, parallelFetches)
	for digest, holder := range holders {
		places <- struct{}{}
		fetching.Go(func() {
			defer func() { <-places }()
			answer, _ := c.peers.AskPort(ctx, holder, append([]byte{askSource}, digest...))
			if len(answer) == 0 || script.Digest(answer[1:]) != digest {
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.sources.put(digest, slices.Clone(answer[1:]), len(answer)-1)
		})
	}
	fetching.Wait()
}

func (c *Catalog) answerExists(digests []byte) (answer []byte) {
	for digest := range slices.Chunk(digests, script.DigestLen) {
		if _, ok := c.source(string(digest)); ok {
			answer = append(answer, found)
		} else {
			answer = append(answer, 0)
		}
	}
	return answer
}
