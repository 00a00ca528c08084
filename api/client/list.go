package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

// ListOptions selects the items that List returns. The zero value selects all keys.
type ListOptions struct {
	Prefix   string // only keys with this prefix
	Start    string // first key, inclusive; a whole key, with Prefix; "" for no bound
	End      string // last key, exclusive; a whole key too; "" for no bound
	Limit    int    // maximum number of items; 0 for no limit
	PageSize int    // items for each request, 1 to 1000; by default 500, and up to 8,000 in a long listing
	KeysOnly bool   // omit values
	Reverse  bool   // the last key first; a cluster that is being upgraded may refuse it
	Sizes    bool   // set Item.Size; with KeysOnly that measures values without transferring them

	// Delimiter folds keys, as directories do with "/": all keys that contain it behind Prefix and are equal up to it become one Item with
	// Folded set. Limit and PageSize count that as one.
	Delimiter string

	// Snapshot returns all items as of one moment, whatever their number. It excludes Delimiter, ignores PageSize, and may delay writes in
	// the range by 200 ms, or up to 2 s between distant nodes. A node cuts a long listing whose caller takes no items for a minute. A cluster
	// that is being upgraded may refuse it.
	Snapshot bool

	// Where selects only the records for which all of its up to 16 filters hold. The nodes apply them. It excludes Delimiter. A cluster that
	// is being upgraded may refuse it.
	Where []Filter
	// OnMisfits says what happens if a record might match, but has a field that does not fit its type. By default the result lacks the
	// record, and Config.OnMisfits is called. With api.MisfitsFail, the call ends with ErrMisfits.
	OnMisfits api.OnMisfits

	isBulk bool // see call.asBulk
	isLong bool // the caller has taken so many items that it probably wants all
}

// defaultPageSize is the number of items for each request of a listing or a query.
const defaultPageSize = 500

var errNegativeLimit = &api.InvalidError{Where: "Limit", Detail: "is negative: give 0 for no limit"}

var errPageSize = &api.InvalidError{Where: "PageSize", Detail: fmt.Sprintf("must be from 1 to %d, or 0 for the default", api.MaxListLimit)}

// errFolded is returned for an item that stands for several keys where a key is needed.
var errFolded = &api.InvalidError{Where: "item", Detail: "stands for all keys that begin so: list them without Delimiter"}

// List returns the selected items of all partitions, in byte order of their keys, or in reverse. It reads page by page. Each page
// contains every write acknowledged before its request, but without Snapshot even one page may show half of a transaction.
// An error is the last element; to continue after it, call List with Start behind the last key, or, in reverse, with End at the last
// key.
//
// Errors: *Error; ErrInvalid for a bound that lacks the prefix, or a Start above End; ErrMisfits.
func (c *Client) List(ctx context.Context, opts ListOptions) iter.Seq2[Item, error] {
	return c.iterate(func(misfits *api.Misfits, yield func(Item, error) bool) error {
		return c.list(ctx, new(opts), misfits, yield)
	})
}

// list yields the items of List, and adds up the misfits of its pages. It changes opts.
func (c *Client) list(ctx context.Context, opts *ListOptions, misfits *api.Misfits, yield func(Item, error) bool) error {
	read := c.listPage
	if opts.isBulk {
		read = c.newRester().listPage
	}
	for left, cursor := opts.Limit, ""; ; {
		page, err := read(ctx, opts, left, cursor)
		if err != nil {
			return err
		}
		misfits.Add(page.misfits)
		if opts.Snapshot && page.next != "" && (left <= 0 || len(page.items) < left) { // the next page would have another moment
			return c.listStream(ctx, opts, misfits, yield)
		}
		for _, item := range page.items {
			left--
			if !yield(item, nil) || left == 0 {
				return nil
			}
		}
		if page.next == "" {
			return nil
		}
		cursor = page.next
		opts.isLong = opts.Limit-left >= api.MaxListLimit
	}
}

// listedPage is a page of a listing or a query, with the keys as the caller names them.
type listedPage struct {
	items   []Item
	next    string // the cursor of the next page; "" after the last one
	misfits api.Misfits
	indexID string // of a query; "" from a node of 0.9.0
}

// listPage reads the page at cursor. left is the number of items still wanted, 0 or less for all. It is one call for the hook.
// Errors: *Error.
func (c *Client) listPage(ctx context.Context, opts *ListOptions, left int, cursor string) (_ listedPage, err error) {
	ctx, o := c.observe(ctx, "list", opts.Prefix)
	defer o.end(&err)
	full := opts.within(c.space)
	req, err := full.pageRequest(left, cursor)
	if err != nil {
		return listedPage{}, &Error{Op: "list", Err: err}
	}
	cl := &call{op: "list", timed: opts.isFiltered(), req: req}
	if ring.HasTag([]byte(full.Prefix)) {
		cl.routingKey = full.Prefix
	}
	if opts.Snapshot || opts.isFiltered() { // the node may look for a moment or for matches for long, and another node would begin anew
		cl.minTimeout = c.cfg.WriteTimeout
	}
	if opts.isBulk {
		cl.asBulk()
	}
	page, err := fetchPage(ctx, c, cl)
	if opts.isFiltered() {
		err = explainOldNode(err)
	}
	if err != nil {
		return listedPage{}, err
	}
	return opts.listed(&page.ListPage, c.space)
}

// isFiltered reports whether the listing needs POST /v1/list, which nodes of 0.9.0 lack.
func (o *ListOptions) isFiltered() bool { return len(o.Where) > 0 || o.OnMisfits != "" }

// within returns o with the keys as the cluster names them.
func (o *ListOptions) within(space keySpace) ListOptions {
	full := *o
	full.Prefix, full.Start, full.End = space.full(o.Prefix), space.bound(o.Start), space.bound(o.End)
	if o.isFiltered() { // the key that is the prefix alone must not count as a misfit
		full.Start = space.start(o.Prefix, o.Start)
	}
	return full
}

// listed converts a page. Its items and its folded keys come in the order of the listing. Error: *Error.
func (o *ListOptions) listed(page *api.ListPage, space keySpace) (listedPage, error) {
	items := make([]Item, 0, len(page.Items)+len(page.Prefixes)+len(page.PrefixesB64))
	for i := range page.Items {
		it := &page.Items[i]
		if key := space.short(it.Key); key != "" {
			items = append(items, o.item(key, it))
		}
	}
	for _, prefix := range page.Prefixes {
		items = append(items, Item{Key: space.short([]byte(prefix)), Folded: true})
	}
	for _, text := range page.PrefixesB64 {
		prefix, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return listedPage{}, &Error{Op: "list", Err: fmt.Errorf("%w: prefixes_b64: %w", errMalformed, err)}
		}
		items = append(items, Item{Key: space.short(prefix), Folded: true})
	}
	if len(page.Prefixes)+len(page.PrefixesB64) > 0 {
		slices.SortFunc(items, func(a, b Item) int {
			if o.Reverse {
				a, b = b, a
			}
			return strings.Compare(a.Key, b.Key)
		})
	}
	return listedPage{items: items, next: page.NextCursor, misfits: space.misfits(page.Misfits)}, nil
}

// item converts an item of the HTTP API. The result shares its value.
func (o *ListOptions) item(key string, it *api.Item) Item {
	item := Item{Key: key, Value: it.Value, Version: it.Version, TTL: it.TTL}
	if keyformat.IsProtected(it.ContentType) { // a stream has all types, but a caller must not depend on the length of its listing
		item.ContentType = it.ContentType
	}
	switch {
	case !o.Sizes:
	case !o.KeysOnly:
		item.Size = len(it.Value)
	case it.Size != nil:
		item.Size = *it.Size
	default:
		item.Size = -1
	}
	return item
}

// pageRequest returns the request for the page at cursor. left is the number of items still wanted, 0 or less for all.
func (o *ListOptions) pageRequest(left int, cursor string) (request, error) {
	size := o.PageSize
	switch {
	case o.Limit < 0:
		return request{}, errNegativeLimit
	case o.Snapshot:
		size = api.MaxListLimit
	case size == 0:
		size = defaultPageSize
	}
	if left > 0 {
		size = min(size, left)
	}
	req, err := o.request(size, cursor)
	if o.isLong && o.PageSize == 0 && (left <= 0 || left >= api.LongPageItems) {
		req.header = http.Header{api.HeaderLongPage: {"true"}}
	}
	return req, err
}

// request returns the request for up to limit items at cursor. A limit of 0 is for a stream.
func (o *ListOptions) request(limit int, cursor string) (request, error) {
	if o.isFiltered() {
		return o.filteredRequest(limit, cursor)
	}
	return request{method: http.MethodGet, target: o.target(limit, cursor)}, nil
}

// target is request for a listing without a filter.
func (o *ListOptions) target(limit int, cursor string) string {
	query := url.Values{api.QueryCursor: {cursor}}
	if cursor == "" {
		query = o.query()
	}
	if limit != 0 {
		query.Set(api.QueryLimit, strconv.Itoa(limit))
	}
	return api.PathKV + "?" + query.Encode()
}

func (o *ListOptions) filteredRequest(limit int, cursor string) (request, error) {
	switch {
	case limit < 0 || limit > api.MaxListLimit:
		return request{}, errPageSize
	case len(o.Where) > 0 && o.Delimiter != "":
		return request{}, &api.InvalidError{Where: "Where", Detail: "cannot be combined with Delimiter, because a folded key has no fields"}
	}
	where, err := encodeFilters(o.Where, o.OnMisfits)
	if err != nil {
		return request{}, err
	}
	r := api.ListRequest{Limit: limit, Cursor: cursor, Where: where, OnMisfits: o.OnMisfits}
	if cursor == "" {
		r.Prefix, r.Start, r.End, r.Delimiter = o.Prefix, fitBound(o.Start), fitBound(o.End), o.Delimiter
		r.Reverse, r.KeysOnly = o.Reverse, o.KeysOnly
	}
	if o.Snapshot {
		r.Consistency = api.Snapshot
	}
	body, err := json.Marshal(r)
	return request{method: http.MethodPost, target: api.PathList, body: body}, err
}

// query returns the parameters of a listing, without a limit.
func (o *ListOptions) query() url.Values {
	query := url.Values{}
	for name, value := range map[string]string{
		api.QueryPrefix: o.Prefix, api.QueryStart: fitBound(o.Start), api.QueryEnd: fitBound(o.End), api.QueryDelimiter: o.Delimiter,
	} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if o.Reverse {
		query.Set(api.QueryReverse, "true")
	}
	if o.KeysOnly {
		query.Set(api.QueryKeysOnly, "true")
	}
	if o.Snapshot {
		query.Set(api.QueryConsistency, string(api.Snapshot))
	}
	return query
}
