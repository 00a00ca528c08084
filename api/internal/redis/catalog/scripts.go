package catalog

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/api/internal/redis/script"
)

const maxScripts = 1000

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
		c.askAll(ctx, append([]byte{askSource}, digest...), func(answer []byte) bool {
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

// Exist reports for each digest whether Source would find its script.
func (c *Catalog) Exist(ctx context.Context, digests []string) []bool {
	exist, question := make([]bool, len(digests)), []byte{askExists}
	var missing []int
	for i, digest := range digests {
		if _, exist[i] = c.source(digest); !exist[i] && len(digest) == script.DigestLen {
			missing, question = append(missing, i), append(question, digest...)
		}
	}
	if len(missing) == 0 {
		return exist
	}
	c.askAll(ctx, question, func(answer []byte) bool {
		all := true
		for n, i := range missing {
			exist[i] = exist[i] || n < len(answer) && answer[n] == found
			all = all && exist[i]
		}
		return all
	})
	return exist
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
