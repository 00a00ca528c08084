package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/totals"
)

// totalsHandler answers POST /v1/totals.
type totalsHandler struct {
	cfg    *Config
	store  Store
	bodies *bodies
}

func (h *totalsHandler) total(c *echo.Context) error {
	memory := new(budget.Context)
	memory.Claim.Pool = h.bodies.memory.Clients
	defer memory.Claim.Release()
	r, err := readRequest(c, h.bodies, &memory.Claim, api.DecodeTotals)
	if err != nil {
		return err
	}
	traffic.Of(c.Request().Context()).Waited(traffic.ByDesign)
	err = h.cfg.answerWithin(c, memory, cmp.Or(r.Timeout, api.MaxTimeout), func() error { return h.answer(c, memory, &r) })
	return queryError(r.Index, err)
}

func (h *totalsHandler) answer(c *echo.Context, memory *budget.Context, r *api.TotalsRequest) error {
	req, err := h.resolve(memory, senderOf(c.Request()), r)
	if err != nil {
		return err
	}
	table, err := h.compute(memory, req)
	if errors.Is(err, fieldindex.ErrNotFound) {
		return errIndexDropped
	}
	if err != nil {
		return totalsError(err)
	}
	misfits, err := judgeMisfits(table.Misfits, cmp.Or(r.OnMisfits, api.MisfitsFail))
	if err != nil {
		return err
	}
	text, err := appendGroups([]byte(`{"groups":`), table)
	if err != nil {
		return totalsError(err)
	}
	text = appendMisfits(strconv.AppendInt(append(text, `,"scanned":`...), table.Scanned, 10), misfits)
	if req.Index != nil {
		text = appendIndexPrefix(text, req.Index)
	}
	return h.bodies.writeAnswer(c, &memory.Claim, 0, append(text, "}\n"...), nil)
}

// resolve checks a request, and the permission of its sender.
func (h *totalsHandler) resolve(ctx context.Context, sender *api.Token, r *api.TotalsRequest) (req totaling.Request, err error) {
	typed := func(fields []api.IndexField, usual fieldindex.Type) []fieldindex.Field {
		return convert(fields, func(f *api.IndexField) fieldindex.Field { return typedField(f.Field, f.Type, usual) })
	}
	spec := totals.Spec{Where: conditions(r.Where), GroupBy: typed(r.GroupBy, fieldindex.Text), Of: typed(r.Of, fieldindex.Number)}
	if req.Plan, err = totals.NewPlan(spec); err != nil {
		return req, err
	}
	if r.Index != "" {
		return req, h.selectByIndex(ctx, sender, r, &req)
	}
	keys := cursor{prefix: r.Prefix, start: r.StartKey, end: r.EndKey}
	if err := keys.checkBounds(invalidMember); err != nil {
		return req, err
	}
	req.Prefix = []byte(r.Prefix)
	req.Start, req.End = keys.bounds()
	if req.End != nil && string(req.End) < string(req.Start) { // an end below the prefix selects nothing
		req.End = req.Start
	}
	return req, mayRange(sender, "read", req.Start, req.End)
}

func (h *totalsHandler) selectByIndex(ctx context.Context, sender *api.Token, r *api.TotalsRequest, req *totaling.Request) error {
	if err := fieldindex.CheckName(r.Index); err != nil {
		return err
	}
	x, err := h.store.FindIndex(ctx, r.Index, 0)
	if err != nil {
		return err
	}
	if err := mayQuery(sender, &x.Definition); err != nil {
		return err
	}
	req.Index, req.Query = x, fieldindex.Query{Equal: rawValues(r.Equal), Start: r.Start, End: r.End}
	req.Prefix, req.Start, req.End = x.Prefix, x.Prefix, prefixEnd(string(x.Prefix))
	_, _, err = selectionBounds(x, req.Query)
	return err
}

// compute waits for admission, and computes a total. Totals have their own queue, so it gives up its place in admission at once.
func (h *totalsHandler) compute(memory *budget.Context, req totaling.Request) (table *totals.Table, _ error) {
	err := admitted(memory, admission.Total, traffic.Keys{Pages: 1}, func() error {
		traffic.Of(memory).Release()
		return readWithMemory(memory, func() (err error) {
			table, err = h.store.Total(memory, req)
			return err
		})
	})
	return table, err
}

func (n node) Total(ctx context.Context, req totaling.Request) (*totals.Table, error) {
	table, err := n.Node.Total(ctx, req)
	return table, nodeError(err)
}

// totalsError converts the errors that only totals have, and returns others unchanged.
func totalsError(err error) error {
	const narrow = "group by fewer or coarser fields, or total a smaller range at a time"
	if e, ok := errors.AsType[*totaling.TimeoutError](err); ok {
		return detailed{api.ErrUnavailable, e.Error() + ": raise the timeout, which is at most a minute, or select fewer by an index or a range"}
	}
	switch {
	case errors.Is(err, totals.ErrTooManyGroups):
		limit := &api.LimitError{What: "/group_by", Limit: totals.MaxGroups, Unit: "groups"}
		return detailed{limit, fmt.Sprintf("/group_by gives more than %d groups: %s", totals.MaxGroups, narrow)}
	case errors.Is(err, totals.ErrTooLarge):
		limit := &api.LimitError{What: "the result", Limit: totals.MaxBytes}
		return detailed{limit, fmt.Sprintf("the result has more than %d MiB: %s", totals.MaxBytes>>20, narrow)}
	}
	return err
}

// appendGroups appends the groups in the JSON format of api.Totals. It encodes one at a time, so that it never has all of them twice. Error:
// totals.ErrTooLarge.
func appendGroups(dst []byte, table *totals.Table) ([]byte, error) {
	dst = append(dst, '[')
	separator := ""
	for g := range table.Groups() {
		text, err := json.Marshal(api.TotalsGroup{
			By:    convert(g.By, func(v *[]byte) json.RawMessage { return *v }),
			Count: g.Count,
			Of: convert(g.Of, func(t *totals.Total) api.FieldTotal {
				return api.FieldTotal{Count: t.Count, Sum: t.Sum, Min: t.Min, Max: t.Max}
			}),
		})
		if err != nil {
			return nil, err
		}
		dst = append(append(dst, separator...), text...)
		separator = ","
		if len(dst) > totals.MaxBytes {
			return nil, totals.ErrTooLarge
		}
	}
	return append(dst, ']'), nil
}
