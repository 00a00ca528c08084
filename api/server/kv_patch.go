package server

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// patch answers PATCH /v1/kv/{key}. It runs a transaction that patches the key and then gets it.
func (h *txnHandler) patch(c *echo.Context) error {
	ctx := budget.NewContext(c.Request().Context(), h.bodies.memory.Clients) // run replaces its context
	defer ctx.Claim.Release()
	held, heldErr := h.reservations.held(c.Request())
	defer held.end()
	req, err := h.readPatch(c, &ctx.Claim)
	if err := cmp.Or(heldErr, err); err != nil {
		return err
	}
	held.markTxn(req)
	h.cfg.extendWriteDeadline(c, longestRun(req))
	out, err := h.run(ctx, traffic.Of(c.Request().Context()), req)
	markReplayed(c, out != nil && out.Replayed)
	switch {
	case out != nil && out.Decision == command.DecideNothing && out.Protected() == nil:
		return patchError(&out.Failed[0], req, h.cfg.MaxValueBytes)
	case err != nil:
		return err
	case out.Truncated: // the document was too large to be stored with the idempotency key
		return c.NoContent(http.StatusNoContent)
	}
	document := &out.Results[1]
	header := c.Response().Header()
	header.Set(api.HeaderETag, string(api.Version(document.Version).AppendETag(nil)))
	if partition, err := h.store.Partition(document.Key); err == nil {
		header.Set(api.HeaderPartition, strconv.Itoa(int(partition)))
	}
	return h.bodies.writeAnswer(c, &ctx.Claim, 0, document.Value, nil)
}

// readPatch reads and validates a PATCH, for which claim gets the memory.
func (h *txnHandler) readPatch(c *echo.Context, claim *budget.Claim) (*txn.Request, error) {
	r := c.Request()
	if h.txns == nil {
		return nil, errNoTransactor
	}
	key, keyErr := permittedKey(r, keyPrefix, 0, mayReadAndWrite)
	q := parseQuery(r.URL.RawQuery, deleteParams)
	timeout, timeoutErr := shortenTimeout(r.Header, q.timeout(h.cfg.RequestTimeout))
	cond, condErr := parseCondition(r.Header)
	once, onceErr := idempotencyKey(r.Header)
	if err := cmp.Or(keyErr, q.err, timeoutErr, condErr, onceErr, checkPatchFormat(c)); err != nil {
		return nil, err
	}
	patch, err := h.readPatchBody(c, claim, timeout)
	if err != nil {
		return nil, err
	}
	op := command.TxnOp{Kind: command.OpPatch, Key: key, Value: patch, Edit: new(command.Edit)}
	req := &txn.Request{If: conditionsOf(key, &cond), Then: []command.TxnOp{op, {Kind: command.OpGet, Key: key}}, Timeout: timeout}
	if once != "" {
		same := command.Command{Kind: command.KindPut, Key: key, Value: patch, Cond: cond}
		req.IdempotencyKey = hashIdempotencyKey(principal(r), once, command.Append([]byte(http.MethodPatch), &same))
	}
	return req, nil
}

func (h *txnHandler) readPatchBody(c *echo.Context, claim *budget.Claim, timeout time.Duration) ([]byte, error) {
	patch, err := h.bodies.readValue(c, claim, make([]byte, 0, bodyHint(c.Request(), putMemory)), timeout)
	if err != nil {
		return nil, err
	}
	if err := jsondoc.CheckPatch(patch); err != nil {
		return nil, &api.InvalidError{Where: "body", Detail: "is invalid: " + err.Error()}
	}
	return patch, nil
}

func mayReadAndWrite(r *http.Request, key []byte) error {
	return cmp.Or(mayWrite(r, key), mayRead(r, key))
}

// checkPatchFormat refuses a body that is declared to be another kind of patch. It accepts all other media types, because curl -d sends
// that of a form.
func checkPatchFormat(c *echo.Context) error {
	const remedy = `send a JSON Merge Patch (RFC 7396) as ` + api.TypeMergePatch + `, such as {"status":"paid"}`
	header := c.Request().Header
	coding, err := contentCoding(header)
	other := otherPatchFormat(header)
	switch {
	case other == "application/json-patch+json":
		err = detailed{api.ErrMediaType, "a JSON Patch (RFC 6902) is not supported: " + remedy}
	case other != "":
		err = detailed{api.ErrMediaType, fmt.Sprintf("the patch format %.100q is not supported: %s", other, remedy)}
	case coding != "":
		err = detailed{api.ErrMediaType, "a patch must not have a Content-Encoding: send it as plain JSON"}
		c.Response().Header().Set("Accept-Encoding", "identity") // RFC 7694, 3: only if the encoding is the reason
	default:
		return err
	}
	c.Response().Header().Set("Accept-Patch", api.TypeMergePatch)
	return err
}

// otherPatchFormat returns a declared media type that names a patch, but not a JSON Merge Patch, or "". Parameters play no part, even
// malformed ones.
func otherPatchFormat(header http.Header) string {
	for _, line := range header.Values(api.HeaderContentType) {
		mediaType, _, _ := strings.Cut(line, ";")
		mediaType = strings.ToLower(strings.TrimSpace(mediaType))
		if strings.Contains(mediaType, "patch") && mediaType != api.TypeMergePatch {
			return mediaType
		}
	}
	return ""
}

// patchError returns the error of a PATCH whose transaction has failed for this reason. An absent key gets 404 whatever the conditions are
// (RFC 9110, 13.2.1).
func patchError(f *txn.Failure, req *txn.Request, maxValueBytes int64) error {
	switch {
	case f.Version == 0:
		return detailed{api.ErrNotFound, "the key does not exist, and a patch does not create it: use PUT"}
	case f.In == txn.InIf:
		return &api.ConditionError{Version: api.Version(f.Version)}
	case f.Op == command.OpTooLarge:
		limit := &api.LimitError{What: "patched value", Limit: maxValueBytes}
		return detailed{limit, fmt.Sprintf("patched value would exceed %d bytes or %d levels", maxValueBytes, jsondoc.MaxDepth)}
	case f.Op == command.OpReplacesArray:
		return detailed{api.ErrReplacesArray, jsondoc.ArrayAdvice(arrayPointer(f, req))}
	}
	return api.ErrNotJSON
}
