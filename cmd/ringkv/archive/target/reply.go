package target

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// maxDocument limits the XML of a reply. A page of 1,000 names of the greatest length has a few MiB.
const maxDocument = 16 << 20

// foreignReply is a reply that no bucket gives to its request. A proxy or another server has answered in the bucket's place, so the reply
// says nothing about the bucket, and the request is repeated.
type foreignReply struct {
	status int
	flaw   string
}

func (f *foreignReply) Error() string {
	return fmt.Sprintf("the reply with status %d does not come from a bucket, because %s", f.status, f.flaw)
}

// replyChecker turns foreign replies into errors. The library would take any 200 as success, any XML as an empty listing, and any 404 as
// a missing file.
type replyChecker struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (c replyChecker) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if err := checkReply(req, resp); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

func checkReply(req *http.Request, resp *http.Response) error {
	status, query := resp.StatusCode, req.URL.Query()
	switch {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return nil // whoever has sent it, it claims nothing about a file
	case status >= http.StatusMultipleChoices && req.Method == http.MethodHead:
		return nil // it has no body to judge by, and only a success counts
	case status >= http.StatusMultipleChoices:
		return checkDocument(resp, "Error")
	case req.Method == http.MethodDelete && status != http.StatusNoContent:
		return &foreignReply{status, "a deletion has the status 204"}
	case req.Method == http.MethodDelete:
		return nil
	case req.Method == http.MethodPut:
		return checkReceipt(resp)
	case req.Method == http.MethodPost && query.Has("uploadId"): // a completion sends its status before it knows the outcome
		return checkDocument(resp, "CompleteMultipartUpload", "Error")
	case req.Method == http.MethodPost:
		return checkDocument(resp, "MultipartUpload")
	case query.Has("location"):
		return checkDocument(resp, "Location")
	case query.Has("session"): // the library asks Amazon's directory buckets for one
		return checkDocument(resp, "Session")
	case query.Has("list-type"), query.Has("uploads"), query.Has("uploadId"):
		return checkDocument(resp, "ListBucket", "ListObjects", "ListMultipartUploads", "ListParts")
	}
	return checkObject(req, resp)
}

// checkDocument requires XML whose root element has one of some words in its name. Providers differ in the rest of the name. It leaves
// the body readable.
func checkDocument(resp *http.Response, words ...string) error {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxDocument))
	_ = resp.Body.Close()
	if err != nil {
		return err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	root := rootElement(body)
	for _, word := range words {
		if strings.Contains(root, word) {
			return nil
		}
	}
	return &foreignReply{resp.StatusCode, "its body is not the XML of S3"}
}

// rootElement returns "" for what is no XML.
func rootElement(document []byte) string {
	d := xml.NewDecoder(bytes.NewReader(document))
	for {
		token, err := d.Token()
		if err != nil {
			return ""
		}
		if element, ok := token.(xml.StartElement); ok {
			return element.Name.Local
		}
	}
}

// checkReceipt checks the reply to a put. A web server gives its pages an ETag too, so the ETag alone proves nothing.
func checkReceipt(resp *http.Response) error {
	switch tag := resp.Header.Get("ETag"); {
	case tag == "" || strings.HasPrefix(tag, "W/"):
		return &foreignReply{resp.StatusCode, "it lacks the ETag of an object"}
	case resp.ContentLength > 0, resp.ContentLength < 0 && isPage(resp):
		return &foreignReply{resp.StatusCode, "it has a body"}
	}
	return nil
}

// checkObject checks the reply to a get or a head.
func checkObject(req *http.Request, resp *http.Response) error {
	from, ranged := strings.CutPrefix(req.Header.Get("Range"), "bytes=")
	switch {
	case isPage(resp):
		return &foreignReply{resp.StatusCode, "it is a web page"}
	case resp.Header.Get("Last-Modified") == "", resp.ContentLength == 0 && resp.Header.Get("ETag") == "":
		return &foreignReply{resp.StatusCode, "it lacks the headers of an object"}
	case ranged && !strings.HasPrefix(resp.Header.Get("Content-Range"), "bytes "+from): // other bytes would pass as damage
		return &foreignReply{resp.StatusCode, "it ignores the header Range"}
	}
	return nil
}

func isPage(resp *http.Response) bool {
	return strings.Contains(strings.ToLower(resp.Header.Get("Content-Type")), "html")
}
