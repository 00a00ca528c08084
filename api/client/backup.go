package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Backup backs up the keys with a prefix, or with "" the whole cluster, as of one moment. The caller reads the stream to its end and
// closes it. It ends with a manifest, without which Restore refuses it. ctx applies to the whole stream. It needs the permission
// backup. Errors: *Error.
func (c *Client) Backup(ctx context.Context, prefix string) (_ io.ReadCloser, err error) {
	ctx, o := c.observe(ctx, "backup", prefix)
	defer o.end(&err)
	resp, err := c.stream(ctx, "backup", http.MethodPost, api.PathBackup+"?"+url.Values{api.QueryPrefix: {prefix}}.Encode(), nil) //nolint:bodyclose // the caller closes it
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Restore restores a backup into a cluster without keys. After an error the same backup may be sent again, or GiveUpRestore deletes what
// came; until then keys and locks cannot be used. TTLs are shortened by the age of the backup, and keys that have expired since are left
// out. Errors: *Error, with api.ErrNotEmpty, ErrInvalid for an invalid backup.
func (c *Client) Restore(ctx context.Context, backup io.Reader) (api.Restored, error) {
	return c.RestoreWith(ctx, backup, RestoreOptions{})
}

// RestoreOptions are the options of RestoreWith.
type RestoreOptions struct {
	// KeepTTL gives the keys the TTLs that they have in the backup, even if they have expired since. Nodes of 0.9.0 refuse it.
	KeepTTL bool
}

// RestoreWith is Restore with options.
func (c *Client) RestoreWith(ctx context.Context, backup io.Reader, opts RestoreOptions) (_ api.Restored, err error) {
	ctx, o := c.observe(ctx, "restore", "")
	defer o.end(&err)
	target := api.PathRestore
	if opts.KeepTTL {
		target += "?" + api.QueryKeepTTL + "=true"
	}
	return c.restore(ctx, target, backup)
}

// ImportBackup writes the keys of a backup that begin with prefix, with into in its place if that is not "", beside those that the
// cluster has. Keys that exist are left as they are. Nothing is written before the backup is verified. Unless the keys get another prefix,
// their TTLs are shortened as by Restore.
//
// It creates no consumer group, and leaves out the positions, effects and absent journals of the cluster's groups. It adds entries to an
// existing journal only if that continues the backup's.
//
// Errors: *Error. With ErrRestoreIncomplete keys were left out, all others were written, and the result is valid. ErrInvalid is for an
// invalid backup, and for a group with unknown effects. ErrUnknownOutcome means that some keys were written: then the same backup may be
// sent again.
func (c *Client) ImportBackup(ctx context.Context, backup io.Reader, prefix, into string) (api.Restored, error) {
	return c.ImportBackupWith(ctx, backup, ImportBackupOptions{Prefix: prefix, Into: into})
}

// ImportBackupOptions are the options of ImportBackupWith. It needs one of Prefix and Into.
type ImportBackupOptions struct {
	Prefix, Into string // as for ImportBackup
	// Effects are the prefixes of the effects of all consumer groups that have not declared theirs. Nodes of 0.9.0 refuse it.
	Effects []string
	// IgnoreGroups also writes the effects of groups, and their absent journals, which they then handle from entry 1. Nodes of 0.9.0
	// refuse it.
	IgnoreGroups bool
	// KeepTTL is as in RestoreOptions.
	KeepTTL bool
}

// ImportBackupWith is ImportBackup with options.
func (c *Client) ImportBackupWith(ctx context.Context, backup io.Reader, opts ImportBackupOptions) (_ api.Restored, err error) {
	ctx, o := c.observe(ctx, "import backup", opts.Prefix)
	defer o.end(&err)
	if opts.Prefix == "" && opts.Into == "" {
		return api.Restored{}, &Error{Op: "import backup", Err: fmt.Errorf("%w: prefix and into are empty: Restore restores everything", ErrInvalid)}
	}
	q := url.Values{api.QueryPrefix: {opts.Prefix}, api.QueryInto: {opts.Into}, api.QueryEffects: opts.Effects}
	if opts.IgnoreGroups {
		q.Set(api.QueryIgnoreGroups, "true")
	}
	if opts.KeepTTL {
		q.Set(api.QueryKeepTTL, "true")
	}
	return c.restore(ctx, api.PathRestore+"?"+q.Encode(), backup)
}

func (c *Client) restore(ctx context.Context, target string, backup io.Reader) (api.Restored, error) {
	var done api.Restored
	resp, err := c.stream(ctx, "restore", http.MethodPost, target, backup)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Restored != nil {
		return *p.Restored, err
	}
	if err != nil {
		return done, err
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(resp.Body).Decode(&done); err != nil {
		return done, &Error{Op: "restore", Err: malformed(err)}
	}
	return done, nil
}

// GiveUpRestore ends an interrupted restore and deletes what it brought. Errors: *Error, with api.ErrNotEmpty at a standby, and
// ErrUnknownOutcome if it may have done so.
func (c *Client) GiveUpRestore(ctx context.Context) error { return c.undoRestore(ctx, nil) }

// GiveUpStandby deletes all keys of a standby, which is then an empty cluster. After the loss of its source, they may be the only copy.
// So clusterID must be the standby's own, as Cluster returns it. Errors: *Error, with api.ErrNotEmpty for another ID or after a
// promotion has begun, and ErrUnknownOutcome if it may have deleted keys.
func (c *Client) GiveUpStandby(ctx context.Context, clusterID string) (err error) {
	ctx, o := c.observe(ctx, "undo restore", "")
	defer o.end(&err)
	if clusterID == "" {
		return &Error{Op: "undo restore", Err: fmt.Errorf("%w: the ID of the standby's cluster is empty", ErrInvalid)}
	}
	body, err := json.Marshal(api.UndoRequest{Standby: clusterID})
	if err != nil {
		return &Error{Op: "undo restore", Err: err}
	}
	return c.undoRestore(ctx, jsonBody{bytes.NewReader(body)})
}

func (c *Client) undoRestore(ctx context.Context, body io.Reader) error {
	resp, err := c.stream(ctx, "undo restore", http.MethodDelete, api.PathRestore, body)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// jsonBody is the body of a request that may be repeated.
type jsonBody struct{ *bytes.Reader }

// readOnce reports whether a request has a body that cannot be sent again.
func readOnce(body io.Reader) bool {
	_, isJSON := body.(jsonBody)
	return body != nil && !isJSON
}

// changesCluster reports whether a request of stream is a write. Backups and filtered listings use POST, but only read.
func changesCluster(method, target string) bool {
	path, _, _ := strings.Cut(target, "?")
	return method != http.MethodGet && path != api.PathBackup && path != api.PathChanges && path != api.PathList
}

// stream sends a request without a time limit to a node that responds. With a body that may be a pipe, it is not repeated. If any attempt
// of a write may have taken effect, an error has an unknown outcome, even if a later attempt was refused.
func (c *Client) stream(ctx context.Context, op, method, target string, body io.Reader) (_ *http.Response, err error) {
	ctx, o := c.observe(ctx, op, "")
	defer o.end(&err)
	if err := cmp.Or(c.spaceErr, c.space.permits(target)); err != nil {
		return nil, &Error{Op: op, Err: err}
	}
	route := c.route(&call{op: op})
	var (
		answered *Error      // the last refusal by a node, or a mismatch: it says more than that another node is down
		outcome  api.Outcome // "" or api.Unknown
	)
	write := changesCluster(method, target)
	for n := 1; ; n++ {
		e, last := route.next(), n >= c.cfg.MaxAttempts
		resp, err := c.pingAndStream(ctx, e, method, target, body)
		c.noteService(ctx, e, err)
		c.observerOf(ctx).attempted(n, e.addr, err == nil && write)
		if answered == nil && isMismatch(err) {
			answered = &Error{Op: op, Node: e.addr, Err: err}
		}
		if throttled, ok := errors.AsType[*throttledError](err); ok && !last && c.pause(ctx, n, attemptResult{after: throttled.after}, false) {
			continue
		}
		_, isUnsent := errors.AsType[*unreachableError](err)
		isLost := errors.Is(err, ErrUnavailable) && !isUnsent && !isAnswer(err)
		if write && (isLost || errors.Is(err, ErrUnknownOutcome)) {
			outcome = api.Unknown
		}
		tryAnother := errors.Is(err, ErrUnavailable) || errors.Is(err, ErrNotReady)
		if tryAnother && (!readOnce(body) || isUnsent) && !last && ctx.Err() == nil {
			if isAnswer(err) {
				answered = &Error{Op: op, Node: e.addr, Err: err}
			}
			e.markFailed()
			continue
		}
		if errors.Is(err, ErrUnavailable) {
			e.markFailed()
			if readOnce(body) && !isUnsent {
				err = fmt.Errorf("%w: %s", ErrUnknownOutcome, err.Error()) // the node may have taken some of it
			}
			if answered != nil && !isAnswer(err) && !errors.Is(err, ErrUnknownOutcome) {
				answered.Attempts, answered.Outcome = n, outcome
				if ctx.Err() != nil {
					answered.Err = withCause(answered.Err, endOf(ctx))
				}
				return nil, answered
			}
		}
		if err != nil {
			return nil, &Error{Op: op, Node: e.addr, Attempts: n, Outcome: outcome, Err: err}
		}
		return resp, nil
	}
}

// pingAndStream is streamWith if e responds as a node of the client's cluster.
func (c *Client) pingAndStream(ctx context.Context, e *endpoint, method, target string, body io.Reader) (*http.Response, error) {
	err := c.ping(ctx, e)
	if err == nil || canceled(ctx) {
		return c.streamWith(ctx, e, method, target, body)
	}
	if ended := contextError(ctx, time.Now()); ended != nil {
		err = withCause(err, ended)
	}
	return nil, &unreachableError{err}
}

// streamWith sends a request to one node. The request and the body of its response end if the node becomes unresponsive.
func (c *Client) streamWith(ctx context.Context, e *endpoint, method, target string, body io.Reader) (*http.Response, error) {
	life, cancel := context.WithCancelCause(ctx)
	unwatch := c.watchLiveness(life, e, c.cfg.ReadTimeout, func() { cancel(errUnresponsive) })
	end := func() {
		unwatch()
		cancel(nil)
	}
	source, token := &callersBody{r: body}, c.auth.token()
	req, err := newStreamRequest(life, method, e.scheme+"://"+e.addr+target, source)
	if err != nil {
		end()
		return nil, err
	}
	authorize(req, token)
	setTraceParent(req, c.observerOf(ctx).header())
	resp, sent, err := c.streaming.doOwn(e, req, true)
	if err == nil {
		if err = c.checkResponse(life, e, responseFrom(resp)); err != nil {
			_ = resp.Body.Close()
		}
	}
	if err != nil {
		end()
		unsent := source.withdraw() && !sent
		switch {
		case canceled(ctx) && changesCluster(method, target) && !unsent:
			return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, endOf(ctx))
		case unsent && !canceled(ctx):
			return nil, &unreachableError{err}
		}
		return nil, unavailable(ctx, err)
	}
	resp.Body = &streamBody{resp.Body, end}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	repeatable := source.withdraw()
	if c.auth.replaced(token, resp.StatusCode) && repeatable {
		return c.streamWith(ctx, e, method, target, body)
	}
	v := c.refusal(resp)
	harmless := !changesCluster(method, target) || readOnce(body) && repeatable // an upload does nothing without its body
	switch {
	case isAnswer(v.err):
	case !harmless && writeOutcome(resp.StatusCode, nil) == api.Unknown:
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, v.err)
	case repeatable && asksToRetry(resp.StatusCode):
		return nil, &throttledError{v.err, v.after}
	}
	return nil, v.err
}

// refusal reads the error that a node has sent in place of a stream.
func (c *Client) refusal(resp *http.Response) attemptResult {
	answer := responseFrom(resp)
	answer.body, _ = readBody(resp) // only for the error text
	return new(call).classify(answer, c.space)
}

func newStreamRequest(ctx context.Context, method, target string, source *callersBody) (*http.Request, error) {
	var body io.Reader
	if j, ok := source.r.(jsonBody); ok {
		body = io.NewSectionReader(j, 0, j.Size())
	} else if source.r != nil {
		body = source
	}
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity")
	if method == http.MethodGet || req.URL.Path == api.PathList { // an export or a listing
		req.Header.Set(api.HeaderAccept, api.TypeNDJSON)
	}
	switch {
	case readOnce(source.r):
		req.Header.Set(api.HeaderContentType, api.TypeBackup)
		req.Header.Set("Expect", "100-continue") // a refusal would be lost if the node closed the connection while the body is sent
	case body != nil:
		req.Header.Set(api.HeaderContentType, api.TypeJSON)
	}
	return req, nil
}

// callersBody is the body of a request. It hides the Close of r. Once it was read, the request cannot be repeated.
type callersBody struct {
	r     io.Reader
	state atomic.Int32
}

// The states of a callersBody.
const (
	bodyUnread int32 = iota
	bodyRead
	bodyWithdrawn
)

// withdraw reports whether nothing was read from r. If so, nothing will be, so another request may send it.
func (b *callersBody) withdraw() bool { return b.state.CompareAndSwap(bodyUnread, bodyWithdrawn) }

// Read implements io.Reader.
func (b *callersBody) Read(p []byte) (int, error) {
	if !b.state.CompareAndSwap(bodyUnread, bodyRead) && b.state.Load() == bodyWithdrawn {
		return 0, io.ErrClosedPipe
	}
	return b.r.Read(p)
}

// streamBody is the body of a response that ends its request when it is closed.
type streamBody struct {
	io.ReadCloser
	end func()
}

// Close implements io.Closer.
func (b *streamBody) Close() error {
	b.end()
	return b.ReadCloser.Close()
}
