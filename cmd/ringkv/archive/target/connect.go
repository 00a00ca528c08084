package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// NewBucket returns the bucket that s3://bucket/path?endpoint=URL&region=R names. All its connections come from dial.
func NewBucket(text string, getenv func(string) string, dial dialFunc) (Target, error) {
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
		Secure: endpoint.Scheme == "https", MaxRetries: 2, // the second attempt follows an answer that names another region
		Region: cmp.Or(query.Get("region"), getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION")),
	}
	if opts.Creds, err = credentialsFrom(query.Get("credentials"), getenv, dial); err != nil {
		return nil, err
	}
	b := &bucket{name: u.Host, prefix: strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/")}
	b.unaborted = make(chan uploadID, maxUnaborted)
	b.buffers.New = func() any { return new([minPart]byte) }
	if b.client, err = newClient(endpoint.Host, opts, dial, maxStall); err == nil {
		b.assembler, err = newClient(endpoint.Host, opts, dial, assemblyTime)
	}
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", endpoint.Host, err)
	}
	return b, nil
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

func credentialsFrom(source string, getenv func(string) string, dial dialFunc) (*credentials.Credentials, error) {
	id, secret := strings.TrimSpace(getenv("AWS_ACCESS_KEY_ID")), strings.TrimSpace(getenv("AWS_SECRET_ACCESS_KEY"))
	switch {
	case source == "role":
		t, err := newTransport(true, dial, maxStall) // without a replyChecker, because no bucket answers here
		return credentials.New(&role{Provider: &credentials.IAM{Client: &http.Client{Transport: t}}}), err
	case source != "":
		return nil, errors.New("the parameter credentials of the target can only be role. Without it, they come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case id == "" || secret == "":
		return nil, errors.New("a bucket needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add credentials=role to the target to use this machine's role")
	}
	return credentials.NewStaticV4(id, secret, strings.TrimSpace(getenv("AWS_SESSION_TOKEN"))), nil
}

func newClient(host string, opts minio.Options, dial dialFunc, stall time.Duration) (*minio.Core, error) {
	t, err := newTransport(opts.Secure, dial, stall)
	if err != nil {
		return nil, err
	}
	opts.Transport = bodyLender{replyChecker{t}}
	client, err := minio.NewCore(host, &opts)
	if err != nil {
		return nil, err
	}
	// The library would replace each of Amazon's hosts by its dual-stack name, which bypasses private endpoints and allow lists.
	client.SetS3EnableDualstack(strings.Contains(host, "dualstack"))
	return client, nil
}

// newTransport returns a transport whose connections fail after a time without progress.
func newTransport(secure bool, dial dialFunc, stall time.Duration) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	t.MaxIdleConnsPerHost = 64 // a merge fetches many files at a time
	t.IdleConnTimeout, t.ResponseHeaderTimeout = maxStall/2, 0
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return stallingConn{conn, stall}, nil
	}
	return t, nil
}

// stallingConn fails after a time without progress. A transfer as a whole has no time limit.
type stallingConn struct {
	net.Conn
	stall time.Duration
}

// Read implements io.Reader.
func (c stallingConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall)) // fails only on a closed connection
	return c.Conn.Read(p)
}

// Write implements io.Writer.
func (c stallingConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall))
	return c.Conn.Write(p)
}
