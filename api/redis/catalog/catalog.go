// Package catalog keeps what clients of the Redis port name in later commands: scripts, and the positions of cursors. It is in memory
// only, and bounded. A load balancer may send the next command to another node, so a node asks the others for what it lacks.
//
// A question is a byte for its kind, and then SHA-1 digests in hexadecimal or a cursor in 8 bytes. An empty answer means no.
package catalog

import (
	"context"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/redis/script"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
)

// The kinds of questions, and their answers. They are sent between nodes: append only.
const (
	askSource   = 's' // found, and the source of one script
	askExists   = 'e' // a byte for each script: found or 0
	askPosition = 'c' // found, and the position of a cursor

	found = 1
)

// askTimeout is how long a node that does not answer can delay a command.
const askTimeout = time.Second

// Peers are the nodes of the cluster.
type Peers interface {
	// ID returns this node, 0 until it is a member.
	ID() ring.NodeID
	// OtherPorts returns the other nodes that can be asked now.
	OtherPorts() []ring.NodeID
	// AskPort has Catalog.Answer of another node answer a question.
	AskPort(ctx context.Context, to ring.NodeID, question []byte) ([]byte, error)
}

// Catalog is the catalog of one node. It is safe for concurrent use.
type Catalog struct {
	peers Peers

	mu       sync.Mutex // guards the caches
	sources  *cache[string, []byte]
	compiled *cache[string, *script.Script]
	// A scan leaves a used cursor behind at each step. Those are kept apart, so that they displace none that a client is about to use.
	fresh, used *cache[uint64, position]
}

// New returns an empty Catalog. It takes less than an eighth of a pool: that is what may be in use while the largest requests run.
func New(peers Peers, memory *budget.Pool) *Catalog {
	const maxCursors = 100_000
	return &Catalog{
		peers:    peers,
		sources:  newCache[string, []byte](memory, 20, maxScripts),
		compiled: newCache[string, *script.Script](memory, 25, maxScripts),
		fresh:    newCache[uint64, position](memory, 64, maxCursors),
		used:     newCache[uint64, position](memory, 256, maxCursors),
	}
}

// Clear forgets everything, and gives its memory back.
func (c *Catalog) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sources.clear()
	c.compiled.clear()
	c.fresh.clear()
	c.used.clear()
}

// Answer answers the question of another node.
func (c *Catalog) Answer(question []byte) []byte {
	if len(question) == 0 {
		return nil
	}
	switch kind, rest := question[0], question[1:]; kind {
	case askSource:
		return answerWith(c.source(string(rest)))
	case askExists:
		return c.answerExists(rest)
	case askPosition:
		return c.answerPosition(rest)
	}
	return nil
}

func answerWith(data []byte, ok bool) []byte {
	if !ok {
		return nil
	}
	return append([]byte{found}, data...)
}

// askAll asks all other nodes, and passes their answers to enough until that returns true. A node that does not answer is left out.
func (c *Catalog) askAll(ctx context.Context, question []byte, enough func(from ring.NodeID, answer []byte) bool) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	others := c.peers.OtherPorts()
	type answered struct {
		from   ring.NodeID
		answer []byte
	}
	answers := make(chan answered, len(others))
	for _, node := range others {
		asking.Go(func() {
			answer, _ := c.peers.AskPort(ctx, node, question)
			answers <- answered{node, answer}
		})
	}
	for range others {
		if a := <-answers; len(a.answer) > 0 && enough(a.from, a.answer) {
			return
		}
	}
}
