package client

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// ListOptions selects the items that List returns. The zero value selects all keys.
type ListOptions struct {
	Prefix   string // only keys with this prefix
	Start    string // first key, inclusive; a whole key, with Prefix; "" for no bound
	End      string // last key, exclusive; a whole key too; "" for no bound
	Limit    int    // maximum number of items; 0 for no limit
	PageSize int    // items for each request, 1 to 1000; default 500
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
}

// defaultPageSize is the number of items for each request of a listing or a query.
const defaultPageSize = 500

var errNegativeLimit = &api.InvalidError{Where: "Limit", Detail: "is negative: give 0 for no limit"}

// errFolded is returned for an item that stands for several keys where a key is needed.
var errFolded = &api.InvalidError{Where: "item", Detail: "stands for all keys that begin so: list them without Delimiter"}

// List returns the selected items of all partitions, in byte order of their keys, or in reverse. It reads page by page. Each page
// contains every write acknowledged before its request, but without Snapshot even one page may show half of a transaction.
// An error is the last element; to continue after it, call List with Start behind the last key, or, in reverse, with End at the last
// key.
//
// Errors: *Error; ErrInvalid for a bound that lacks the prefix, or a Start above End.
func (c *Client) List(ctx context.Context, opts ListOptions) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		left, cursor, full := opts.Limit, "", opts
		full.Prefix, full.Start, full.End = c.space.full(opts.Prefix), c.space.bound(opts.Start), c.space.bound(opts.End)
		for {
			items, next, err := c.listPage(ctx, &opts, full.target(left, cursor))
			if err != nil {
				yield(Item{}, err)
				return
			}
			if opts.Snapshot && next != "" && (left <= 0 || len(items) < left) { // the next page would have another moment
				if err := c.listStream(ctx, opts.Prefix, &full, yield); err != nil {
					yield(Item{}, err)
				}
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
				if left--; left == 0 {
					return
				}
			}
			if next == "" {
				return
			}
			cursor = next
		}
	}
}

// listPage reads the page at target, and returns the cursor of the next one. It is one call for the hook. Errors: *Error.
func (c *Client) listPage(ctx context.Context, opts *ListOptions, target string) (_ []Item, next string, err error) {
	ctx, o := c.observe(ctx, "list", opts.Prefix)
	defer o.end(&err)
	if opts.Limit < 0 {
		return nil, "", &Error{Op: "list", Err: errNegativeLimit}
	}
	cl := getCall("list", target)
	if opts.Snapshot { // the node may look for a moment until its own timeout, and another node would begin anew
		cl.minTimeout = c.cfg.WriteTimeout
	}
	page, err := fetchPage(ctx, c, cl)
	if err != nil {
		return nil, "", err
	}
	items, err := opts.listed(&page.ListPage, c.space)
	return items, page.NextCursor, err
}

// listed returns the items and the folded keys of a page in the order of the listing. Error: *Error.
func (o *ListOptions) listed(page *api.ListPage, space keySpace) ([]Item, error) {
	items := make([]Item, 0, len(page.Items)+len(page.Prefixes)+len(page.PrefixesB64))
	for i := range page.Items {
		it := &page.Items[i]
		if key := space.short(it.Key); key != "" {
			items = append(items, o.item(key, it))
		}
	}
	if len(page.Prefixes)+len(page.PrefixesB64) == 0 {
		return items, nil
	}
	for _, prefix := range page.Prefixes {
		items = append(items, Item{Key: space.short([]byte(prefix)), Folded: true})
	}
	for _, text := range page.PrefixesB64 {
		prefix, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, &Error{Op: "list", Err: fmt.Errorf("%w: prefixes_b64: %w", errMalformed, err)}
		}
		items = append(items, Item{Key: space.short(prefix), Folded: true})
	}
	slices.SortFunc(items, func(a, b Item) int {
		if o.Reverse {
			a, b = b, a
		}
		return strings.Compare(a.Key, b.Key)
	})
	return items, nil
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

// target returns the request for the page at cursor. left is the number of items still wanted, 0 or less for all.
func (o *ListOptions) target(left int, cursor string) string {
	size := o.PageSize
	switch {
	case o.Snapshot:
		size = api.MaxListLimit
	case size == 0:
		size = defaultPageSize
	}
	if left > 0 {
		size = min(size, left)
	}
	query := url.Values{api.QueryCursor: {cursor}}
	if cursor == "" {
		query = o.query()
	}
	query.Set(api.QueryLimit, strconv.Itoa(size))
	return api.PathKV + "?" + query.Encode()
}

// query returns the parameters of a listing, without a limit.
func (o *ListOptions) query() url.Values {
	query := url.Values{}
	for name, value := range map[string]string{
		api.QueryPrefix: o.Prefix, api.QueryStart: o.Start, api.QueryEnd: o.End, api.QueryDelimiter: o.Delimiter,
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

// errEnough ends a stream whose caller wants no more items.
var errEnough = errors.New("no more items are wanted")

// listStream is List by one stream. full has the keys as the cluster names them. For the hook, the call ends when the first items arrive.
func (c *Client) listStream(ctx context.Context, prefix string, full *ListOptions, yield func(Item, error) bool) (err error) {
	ctx, o := c.observe(ctx, "list", prefix)
	defer o.end(&err)
	e := &export{c: c, op: "list", list: *full, w: &itemWriter{full, yield, full.Limit, o}}
	if err := e.run(ctx); !errors.Is(err, errEnough) {
		return err
	}
	return nil
}

// itemWriter yields the items of whole lines. left is the number still wanted, 0 or less for all.
type itemWriter struct {
	opts  *ListOptions
	yield func(Item, error) bool
	left  int

	observer *observer
}

func (w *itemWriter) Write(lines []byte) (int, error) {
	w.observer.succeed()
	for line := range bytes.Lines(lines) {
		var it api.Item
		if err := it.UnmarshalJSON(line); err != nil {
			return 0, &Error{Op: "list", Err: malformed(err)}
		}
		it.Value = bytes.Clone(it.Value)
		if w.left--; !w.yield(w.opts.item(string(it.Key), &it), nil) || w.left == 0 {
			return 0, errEnough
		}
	}
	return len(lines), nil
}
