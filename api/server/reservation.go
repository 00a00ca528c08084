package server

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/conns"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// A reservation serves progress only: the holder's commit still has its conditions. So a node that cannot give one answers without an id
// instead of with an error, and the client goes on without.

// maxAdmissionWait is how long a request for a reservation may have waited for admission. The commit would wait about as long, while the
// keys are reserved and idle. So a token at its limit would slow the other writers down.
const maxAdmissionWait = api.MinReservationTTL / 4

// reservationHandler answers requests for reservations.
type reservationHandler struct {
	cfg     *Config
	node    *node // nil if the server has none, and then gives no reservations
	bodies  *bodies
	waitCtx context.Context //nolint:containedctx // ends when Shutdown starts
}

func (h *reservationHandler) available() bool {
	return h.node != nil && h.node.Level() >= feature.ClientReservations
}

// reserve answers POST /v1/reservations.
func (h *reservationHandler) reserve(c *echo.Context) error {
	r := c.Request()
	q := parseQuery(r.URL.RawQuery, deleteParams)
	timeout := q.timeout(h.cfg.RequestTimeout)
	h.cfg.allowTimeout(c, timeout)
	limited, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	defer context.AfterFunc(h.waitCtx, cancel)()
	ctx := budget.NewContext(limited, h.bodies.memory.Clients)
	defer ctx.Claim.Release()
	wanted, err := h.readRequest(c, &ctx.Claim)
	if err := cmp.Or(q.err, err); err != nil {
		return err
	}
	held, items := h.acquire(ctx, h.partsOf(r, wanted.Keys), &wanted, timeout)
	switch {
	case held == nil:
		return writeJSON(c, http.StatusOK, api.Reservation{})
	case conns.Of(r.Context()).HasClosed(): // nobody would end the reservation
		held.end()
		return writeJSON(c, http.StatusOK, api.Reservation{})
	}
	return writeJSON(c, http.StatusOK, api.Reservation{ID: held.ID(), Items: reservedItems(items)})
}

// reservedItems leaves out the items with a content encoding, which only a GET can tell.
func reservedItems(items []keys.Item) (plain []api.Item) {
	for i := range items {
		it := &items[i]
		if mediaType, coding := keyformat.SplitMediaType(it.ContentType); coding == "" {
			plain = append(plain, api.Item{Key: it.Key, Value: it.Value, Version: api.Version(it.Version), TTL: it.TTL, ContentType: mediaType})
		}
	}
	return plain
}

// readRequest reads and validates the request.
func (h *reservationHandler) readRequest(c *echo.Context, claim *budget.Claim) (api.ReservationRequest, error) {
	r := c.Request()
	body, err := h.bodies.readBody(c, h.bodies.jsonBody(), claim, make([]byte, 0, bodyHint(r, txnMemory)))
	if err != nil {
		return api.ReservationRequest{}, err
	}
	wanted, err := api.DecodeReservationRequest(body)
	if err != nil {
		return wanted, err
	}
	for i, k := range wanted.Keys {
		if k.IsPrefix && !ring.HasTag(k.Key) {
			return wanted, &api.InvalidError{Where: "/keys/" + strconv.Itoa(i) + "/prefix", Detail: "must contain a complete {tag}, as {jobs}/ does"}
		}
	}
	return wanted, nil
}

// partsOf groups keys by partition. It leaves out those that the sender of r may not both read and write: it must neither get their items
// nor delay their writers. An error would leave its other keys without a reservation.
func (h *reservationHandler) partsOf(r *http.Request, wanted []api.ReservedKey) reservedParts {
	if !h.available() {
		return nil
	}
	parts := make(reservedParts)
	for _, k := range wanted {
		p, err := h.node.Partition(k.Key)
		if err != nil || mayRead(r, k.Key) != nil || mayWrite(r, k.Key) != nil {
			continue
		}
		part, name := parts[p], slices.Clone(k.Key) // the leader keeps the name after the request has ended
		if k.IsPrefix {
			part.Prefixes = append(part.Prefixes, name)
		} else {
			part.Keys = append(part.Keys, name)
		}
		parts[p] = part
	}
	return parts
}

type reservedParts = map[ring.PartitionID]worker.ReservedKeys

// acquire waits for the reservation, and returns nil if it gets none.
func (h *reservationHandler) acquire(ctx context.Context, parts reservedParts, wanted *api.ReservationRequest, timeout time.Duration) (
	*heldReservation, []keys.Item) {
	if len(parts) == 0 {
		return nil, nil
	}
	traced := traffic.Of(ctx)
	waited, err := traced.Admit(ctx, admission.Get, traffic.Keys{Read: len(wanted.Keys)}, timeout)
	if err != nil {
		return nil, nil
	}
	defer traced.End()
	if waited > maxAdmissionWait {
		return nil, nil
	}
	traced.Waited(traffic.ByDesign)
	traced.Release()
	held, items, err := h.node.Reservations().ReserveForClient(ctx, parts, wanted.TTL)
	if err != nil {
		return nil, nil
	}
	return &heldReservation{held, h.node}, items
}

// release answers DELETE /v1/reservations/{id}.
func (h *reservationHandler) release(c *echo.Context) error {
	r := c.Request()
	held, err := h.parse("the id of the reservation", strings.TrimPrefix(r.URL.Path, api.PathReservations+"/"))
	held.end()
	return reply(c, nil, cmp.Or(err, noQuery(r)))
}

// held returns the reservation that a write names. The caller must end it.
func (h *reservationHandler) held(r *http.Request) (*heldReservation, error) {
	lines := r.Header[api.HeaderReservation]
	if lines == nil {
		return nil, nil
	}
	return h.parse("header "+api.HeaderReservation, strings.Join(lines, ","))
}

func (h *reservationHandler) parse(where, id string) (*heldReservation, error) {
	r, ok := keys.ParseReservation(id)
	if !ok {
		return nil, &api.InvalidError{Where: where, Detail: "must be the id in a response to POST " + api.PathReservations}
	}
	if !h.available() {
		return nil, nil
	}
	return &heldReservation{r, h.node}, nil
}

// heldReservation is the reservation that a request names. nil stands for none, and its methods then do nothing.
type heldReservation struct {
	keys.ClientReservation
	node *node
}

func (r *heldReservation) end() {
	if r != nil {
		r.node.Reservations().End(r.ClientReservation)
	}
}

// markWrite makes w carry the ticket, so that the leader lets it pass. Package worker has the rules.
func (r *heldReservation) markWrite(w *keys.Write) {
	if r != nil {
		w.Cond.IfNoneMatch = append(w.Cond.IfNoneMatch, r.Ticket)
	}
}

// markTxn makes req carry the ticket in each partition in which it writes. If req has no room for these conditions, markTxn ends the
// reservation instead, so that req does not wait for it.
func (r *heldReservation) markTxn(req *txn.Request) {
	if r == nil {
		return
	}
	req.Reserved = true
	marked, conditions := make(map[ring.PartitionID]bool), req.If
	for _, op := range slices.Concat(req.Then, req.Else) {
		p, err := r.node.Partition(op.Key)
		if err == nil && !marked[p] && op.Kind.Exclusive() {
			marked[p] = true
			conditions = append(conditions, command.TxnCondition{Test: command.TestVersionNotIn, Key: op.Key, OneOf: []command.Version{r.Ticket}})
		}
	}
	if len(conditions)+len(req.Then)+len(req.Else) > api.MaxTxnItems {
		r.end()
		return
	}
	req.If = conditions
}
