package target

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// singlePut is the size up to which a file is collected in memory. An upload of unknown length costs three requests.
	singlePut = 4 << 20
	// minPart is the size of the parts of a larger file, and the memory that it takes. S3 allows 10,000 parts.
	minPart = 16 << 20
	// maxStall is how long a connection may carry nothing in either direction.
	maxStall = time.Minute
	attempts = 4 // of each request
)

// bucket is the keys with a prefix in a bucket.
type bucket struct {
	client       minio.Core
	name, prefix string // prefix is empty, or ends with a slash
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

func newBucket(text string, getenv func(string) string, dial dialFunc) (Target, error) {
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Fragment != "" { // the text may have a secret, so it is not quoted
		return nil, errors.New("the target must look like s3://bucket/path?endpoint=URL&region=R. Credentials go into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if err := s3utils.CheckValidBucketName(u.Host); err != nil || u.Port() != "" {
		return nil, fmt.Errorf("%q is no name of a bucket: write s3://bucket/path?endpoint=https://host:port", u.Host)
	}
	query, err := parseQuery(u.RawQuery)
	if err != nil {
		return nil, err
	}
	endpoint, err := parseEndpoint(cmp.Or(query.Get("endpoint"), getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil {
		return nil, err
	}
	opts := minio.Options{
		Secure: endpoint.Scheme == "https", MaxRetries: attempts,
		Region: cmp.Or(query.Get("region"), getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION")),
	}
	if opts.Creds, err = credentialsFrom(query.Get("credentials"), getenv); err != nil {
		return nil, err
	}
	if opts.Transport, err = newTransport(opts.Secure, dial); err != nil {
		return nil, err
	}
	client, err := minio.NewCore(endpoint.Host, &opts)
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", endpoint.Host, err)
	}
	return &bucket{client: *client, name: u.Host, prefix: strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/")}, nil
}

func parseQuery(text string) (url.Values, error) {
	query, err := url.ParseQuery(text)
	if err != nil {
		return nil, fmt.Errorf("the parameters of the target: %w", err)
	}
	for name, values := range query {
		if name != "endpoint" && name != "region" && name != "credentials" {
			return nil, fmt.Errorf("the target has the unknown parameter %q: it may have endpoint, region and credentials", name)
		}
		if len(values) != 1 || values[0] == "" { // an unset variable in a script must not send the data to the default endpoint
			return nil, fmt.Errorf("the parameter %s of the target needs one value", name)
		}
	}
	return query, nil
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("the endpoint of the target must be https://host[:port] or http://host[:port]")
	}
	return u, nil
}

func credentialsFrom(source string, getenv func(string) string) (*credentials.Credentials, error) {
	id, secret := strings.TrimSpace(getenv("AWS_ACCESS_KEY_ID")), strings.TrimSpace(getenv("AWS_SECRET_ACCESS_KEY"))
	switch {
	case source == "role":
		return credentials.NewIAM(""), nil
	case source != "":
		return nil, errors.New("the parameter credentials of the target can only be role. Without it, they come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case id == "" || secret == "":
		return nil, errors.New("a bucket needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add credentials=role to the target to use this machine's role")
	}
	return credentials.NewStaticV4(id, secret, strings.TrimSpace(getenv("AWS_SESSION_TOKEN"))), nil
}

func newTransport(secure bool, dial dialFunc) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	t.MaxIdleConnsPerHost, t.IdleConnTimeout = 64, maxStall/2 // a merge fetches many files at a time
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return stallingConn{conn}, nil
	}
	return t, nil
}

// stallingConn fails after maxStall without progress. A transfer as a whole has no time limit.
type stallingConn struct{ net.Conn }

// Read implements io.Reader.
func (c stallingConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(maxStall)) // fails only on a closed connection
	return c.Conn.Read(p)
}

// Write implements io.Writer.
func (c stallingConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(maxStall))
	return c.Conn.Write(p)
}

func (b *bucket) String() string { return strings.TrimSuffix("s3://"+b.name+"/"+b.prefix, "/") }

// Put implements Target.
func (b *bucket) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	source := opaqueErrors{r}
	start, err := io.ReadAll(io.LimitReader(source, singlePut))
	if err != nil {
		return err
	}
	body, length := io.Reader(bytes.NewReader(start)), int64(len(start))
	if length == singlePut {
		body, length = io.MultiReader(body, source), -1
	}
	// Buckets that lock their objects require the MD5.
	opts := minio.PutObjectOptions{PartSize: partSize(estimate), SendContentMd5: true, ContentType: "application/octet-stream"}
	_, err = b.client.Client.PutObject(ctx, b.name, b.prefix+name, body, length, opts)
	return b.explain(err)
}

// partSize is minPart up to 100 GiB, and grows with the file from there. 10,000 parts then hold 1.5 times the estimate.
func partSize(estimate int64) uint64 { return uint64(1+max(estimate-1, 0)/(100<<30)) * minPart }

// opaqueErrors hides io.ErrUnexpectedEOF, which the library takes for the end of a complete file.
type opaqueErrors struct{ io.Reader }

// Read implements io.Reader.
func (o opaqueErrors) Read(p []byte) (int, error) {
	n, err := o.Reader.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("read the file: %v", err)
	}
	return n, err
}

// Get implements Target.
func (b *bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	return body, b.explain(err)
}

// GetFrom implements Target.
func (b *bucket) GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	var opts minio.GetObjectOptions
	opts.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	body, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, opts)
	return body, b.explain(err)
}

// List implements Target.
func (b *bucket) List(ctx context.Context, found func(name string, size int64)) error {
	for object := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix, Recursive: true}) {
		if object.Err != nil {
			return b.explain(object.Err)
		}
		found(strings.TrimPrefix(object.Key, b.prefix), object.Size)
	}
	return ctx.Err() // the listing ends without an error then
}

// Delete implements Target.
func (b *bucket) Delete(ctx context.Context, name string) error {
	err := b.explain(b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// refusal is an answer of the server. It matches kind, which is nil or an error of package fs.
type refusal struct {
	text string
	kind error
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.kind }

// explain adds the remedy to an answer of the server.
func (b *bucket) explain(err error) error {
	answer, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}
	r := &refusal{text: fmt.Sprintf("bucket %s at %s: %s (%s)", b.name, b.client.EndpointURL().Host, strings.TrimSuffix(answer.Error(), "."), answer.Code)}
	switch {
	case answer.Code == minio.NoSuchKey:
		r.kind = fs.ErrNotExist
	case answer.Code == minio.NoSuchBucket:
		r.kind, r.text = fs.ErrInvalid, r.text+": create it, or correct the target"
	case answer.Code == "AuthorizationHeaderMalformed", answer.StatusCode == http.StatusMovedPermanently:
		r.kind, r.text = fs.ErrInvalid, r.text+": check the region and the endpoint of the target"
	case strings.Contains(answer.Code, "Quota"): // some servers say so with 403
	case answer.StatusCode == http.StatusUnauthorized, answer.StatusCode == http.StatusForbidden:
		r.kind, r.text = fs.ErrPermission, r.text+": check the credentials, their rights to list, get, put and delete, and this machine's clock"
	}
	return r
}
