package admission

import (
	"cmp"
	"container/list"
	"maps"
	"strings"
	"time"
)

// Client identifies who gets a fair share: a token, or else an address with the name that the program gives itself.
type Client struct {
	TokenID, TokenName string
	Host, Alias        string // "" with a token
}

// String returns the name of the token, or else the host with the name that the program gives itself.
func (c Client) String() string {
	if c.Alias != "" {
		return c.Host + " (" + c.Alias + ")"
	}
	return c.TokenName + c.Host
}

// Kind separates the requests of a client whose work and duration differ.
type Kind uint8

// The kinds of requests.
const (
	Get Kind = iota
	Write
	Txn
	Page
	Batch
	Redis
	Renewal // of an ephemeral key
	Total
	kinds
)

// forgetAfter is how long a client must be idle before a Gate forgets it. It exceeds the time that a request's body may take to arrive,
// so the limit that was set at its authentication is still known.
const forgetAfter = time.Minute

type client struct {
	id      Client
	account *account
	seen    time.Duration // when a request last arrived or ended
	recent  [kinds]recent

	running    int64     // the sum of its shares
	queues     list.List // of *queue, in the order of their turns
	queueByKey map[queueKey]*queue
	queued     float64 // the sum of queue.work
	listed     bool    // in Gate.active
	slot       int     // in Gate.ready
	lastTurn   uint64  // Gate.turns when it last started a request

	limit     int64   // work a second; 0 for none
	allowance float64 // at most limit; negative after a request that has cost more than was left
	refilled  time.Duration
	refill    *time.Timer // set while only the allowance is missing

	busySince, busyAt time.Duration // first and last time in a row at which it wanted the whole bound
	busyWork          float64       // of its requests that have ended since busySince
	switchedAt        time.Duration // when it last became active or idle
	idleSurplus       time.Duration // by how much it has lately been idle for longer than active
}

// clientOf returns the client with an id, and notes that it is active.
func (g *Gate) clientOf(id *Client, now time.Duration) *client {
	c := g.clients[*id]
	if c == nil {
		g.forgetIdle(now)
		g.turns++ // a new client joins the end of the round
		c = &client{id: *id, account: g.accountOf(id.TokenName), slot: noSlot, lastTurn: g.turns}
		c.id.Alias = strings.Clone(id.Alias) // it may be a part of a long header
		g.clients[c.id] = c
	}
	c.seen = now
	return c
}

// maxIdleClients is the number of clients beyond which a Gate forgets idle ones without a token within a second. A program can give each
// request another name.
const maxIdleClients = 10_000

func (g *Gate) forgetIdle(now time.Duration) {
	if now < g.forgetAt {
		return
	}
	g.forgetAt = now + time.Second
	crowded := len(g.clients) > maxIdleClients
	maps.DeleteFunc(g.clients, func(id Client, c *client) bool {
		old := now-c.seen > forgetAfter && c.hasAllowance(now) || crowded && id.TokenID == ""
		return old && !c.isActive()
	})
}

func (c *client) isActive() bool { return c.running > 0 || c.queues.Len() > 0 }

// noteActivity is called after a change of the shares or the waiting requests of c.
func (g *Gate) noteActivity(c *client) {
	switch {
	case c.running < 0 || c.running > g.work || c.queues.Len() > g.waiting:
		panic("admission: the counts of a client and of its gate disagree")
	case c.isActive() && !c.listed:
		g.active[c] = struct{}{}
		c.noteSwitch(g.now())
	case !c.isActive() && c.listed:
		delete(g.active, c)
		c.noteSwitch(g.now())
	}
	c.listed = c.isActive()
}

// charge brings the allowance up to date, and takes work from it.
func (c *client) charge(work float64, now time.Duration) {
	if c.limit == 0 {
		return
	}
	limit := float64(c.limit)
	if now > c.refilled {
		c.allowance = min(c.allowance+limit*(now-c.refilled).Seconds(), limit)
		c.refilled = now
	}
	c.allowance = min(c.allowance-work, limit)
}

func (c *client) hasAllowance(now time.Duration) bool {
	c.charge(0, now)
	return c.limit == 0 || c.allowance > 0
}

// timeFor returns how long the limit takes to allow so much work, at most an hour.
func (c *client) timeFor(work float64) time.Duration {
	return time.Duration(min(work/float64(c.limit), time.Hour.Seconds()) * float64(time.Second))
}

// untilAllowance returns the time until the next request may start. The added millisecond lets a fast client start several at once.
func (c *client) untilAllowance() time.Duration { return c.timeFor(-c.allowance) + time.Millisecond }

// delay returns how long the limit holds back a request behind so much work, at least.
func (c *client) delay(ahead float64) time.Duration {
	if c.limit == 0 {
		return 0
	}
	return c.timeFor(ahead - c.allowance)
}

func (c *client) setLimit(limit int64, now time.Duration) {
	c.charge(0, now)
	if c.limit == 0 {
		c.allowance = float64(limit)
	}
	c.limit = limit
	c.refilled = now
	c.charge(0, now)
}

// recent describes a client's recent requests of one kind.
type recent struct {
	count   int           // up to memory
	surplus float64       // their mean work beyond what was known at their start
	took    time.Duration // the longest of their durations, which fades with each further one
}

const (
	// memory is about how many requests count as recent.
	memory = 16
	// maxTook limits how long one slow request lets the shares of the next ones last.
	maxTook = time.Second
)

func (r *recent) addWork(surplus float64) {
	r.count = min(r.count+1, memory)
	r.surplus += (max(surplus, 0) - r.surplus) / float64(r.count)
}

func (r *recent) addTime(took time.Duration) {
	r.took = min(max(took, r.took-r.took/memory), maxTook)
}

// readyClients is a heap. First comes the client with the least work running, and among equals the one whose last turn is longest ago.
type readyClients []*client

func (h readyClients) Len() int { return len(h) }

func (h readyClients) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].running, h[j].running), cmp.Compare(h[i].lastTurn, h[j].lastTurn)) < 0
}

func (h readyClients) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].slot, h[j].slot = i, j
}

func (h *readyClients) Push(x any) {
	c, _ := x.(*client)
	c.slot = len(*h)
	*h = append(*h, c)
}

func (h *readyClients) Pop() any {
	last := len(*h) - 1
	c := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	c.slot = noSlot
	return c
}
