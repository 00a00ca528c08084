package client

import (
	"context"
	"errors"
	"net/http"

	"github.com/ringkv/ringkv/api"
)

// PatchOption is an option of Patch: IfMatch, IfExists or IdempotencyKey.
type PatchOption interface{ forPatch(*writeOptions) }

func (o Condition) forPatch(w *writeOptions)         { o.forPut(w) }
func (o IdempotencyOption) forPatch(w *writeOptions) { o.forPut(w) }

// PatchResult is the result of a Patch.
type PatchResult struct {
	Value    []byte      // the whole new document; owned by the caller
	Version  api.Version // the key's new version
	Replayed bool        // this is the stored response to an earlier request with the same IdempotencyKey

	// Truncated says that this is a stored response without Value and Version: the document was larger than the 2 MiB that are kept with
	// an idempotency key. The patch is applied; read the key.
	Truncated bool
}

// Patch applies a JSON Merge Patch (RFC 7396) to the object in key, and returns the new document. patch is encoded by encoding/json; use
// json.RawMessage for JSON text. A member that is null in the patch is removed. The key keeps its TTL and media type.
//
// A struct is refused with ErrInvalid if it has a zero field that would be encoded, since that would overwrite the stored member. Tag such
// fields omitzero. To store a zero, use a pointer to it, or a map.
//
// Errors: *Error; ErrNotFound, since a patch creates no key; ErrNotJSON; ErrReplacesArray; ErrConditionFailed; ErrTooLarge;
// ErrUnknownOutcome if the patch may have been applied, or may be later. IdempotencyKey makes it safe to retry. The cluster
// then stores the whole new document with that key for 24 hours; for Txn.Patch it stores only the version.
func (c *Client) Patch(ctx context.Context, key string, patch any, opts ...PatchOption) (_ PatchResult, err error) {
	const op = "patch"
	ctx, o := c.observe(ctx, op, key)
	defer o.end(&err)
	body, err := encodePatch(patch)
	if err != nil {
		return PatchResult{}, &Error{Op: op, Key: key, Outcome: api.Aborted, Err: err}
	}
	var w writeOptions
	w.setHeader(api.HeaderContentType, api.TypeMergePatch)
	for _, o := range opts {
		o.forPatch(&w)
	}
	resp, err := c.write(ctx, c.writeCall(op, http.MethodPatch, key, body, &w))
	if err != nil {
		return PatchResult{}, err
	}
	replayed := resp.replayed == "true"
	if resp.status == http.StatusNoContent {
		return PatchResult{Replayed: replayed, Truncated: true}, nil
	}
	version, err := versionFrom(resp)
	if err != nil { // applied, but the response has no version
		return PatchResult{}, &Error{Op: op, Key: key, Outcome: api.Committed, Err: err}
	}
	return PatchResult{Value: resp.body, Version: version, Replayed: replayed}, nil
}

// patchFailed reports whether cl is a patch that a node has evaluated and refused. The cluster stores such a response under the idempotency
// key, as it does a failed condition. So no other attempt with that key has taken effect, or will.
func (cl *call) patchFailed(v *attemptResult) bool {
	return cl.req.method == http.MethodPatch && v.outcome == api.Aborted &&
		(v.replayed || errors.Is(v.err, ErrNotFound) || errors.Is(v.err, ErrNotJSON) || errors.Is(v.err, ErrReplacesArray))
}
