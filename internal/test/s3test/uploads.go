package s3test

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Upload is an incomplete upload in a Mock.
type Upload struct {
	Began time.Time
	Parts map[int]Part // by number
}

// Part is a part of an Upload.
type Part struct {
	Content []byte
	Stored  time.Time
}

func (m *Mock) applyToUpload(r *http.Request, key string, body []byte) http.HandlerFunc {
	u := m.Uploads[r.URL.Query().Get("uploadId")]
	switch operation := Operation(r); {
	case operation == "begin":
		m.Uploads[key] = &Upload{Began: time.Now(), Parts: map[int]Part{}}
		return Respond(http.StatusOK, "<InitiateMultipartUploadResult><UploadId>"+key+"</UploadId></InitiateMultipartUploadResult>")
	case operation == "list uploads":
		return m.listUploads(r)
	case u == nil:
		return Refuse(http.StatusNotFound, "NoSuchUpload")
	case operation == "list parts":
		return m.listParts(r, u)
	case operation == "part":
		number, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		u.Parts[number] = Part{body, time.Now()}
		return Respond(http.StatusOK, "")
	case operation == "abort":
		delete(m.Uploads, key)
		return Respond(http.StatusNoContent, "")
	}
	return m.complete(r, key, u, body)
}

func (m *Mock) complete(r *http.Request, key string, u *Upload, body []byte) http.HandlerFunc {
	var listed struct{ Part []struct{ PartNumber int } }
	if xml.Unmarshal(body, &listed) != nil || r.Header.Get("Content-Type") != "application/xml" {
		return Refuse(http.StatusBadRequest, "MalformedXML")
	}
	var content []byte
	for i, p := range listed.Part {
		part := u.Parts[p.PartNumber].Content
		if p.PartNumber != i+1 || len(part) == 0 || i+1 < len(listed.Part) && (len(part) < 5<<20 || len(part) != len(u.Parts[1].Content)) {
			return Refuse(http.StatusBadRequest, "InvalidPart")
		}
		content = append(content, part...)
	}
	m.Objects[key] = content
	delete(m.Uploads, key)
	return Respond(http.StatusOK, "<CompleteMultipartUploadResult><Bucket>"+Bucket+"</Bucket></CompleteMultipartUploadResult>")
}

func (m *Mock) listUploads(r *http.Request) http.HandlerFunc {
	q := r.URL.Query()
	entries := map[string]string{}
	for key, u := range m.Uploads {
		if strings.HasPrefix(key, q.Get("prefix")) {
			entries[key] = fmt.Sprintf("<Upload><Key>%[1]s</Key><UploadId>%[1]s</UploadId><Initiated>%[2]s</Initiated></Upload>",
				key, u.Began.Format(time.RFC3339))
		}
	}
	return page("ListMultipartUploadsResult", "NextKeyMarker", entries, q.Get("key-marker"), m.PageSize)
}

func (m *Mock) listParts(r *http.Request, u *Upload) http.HandlerFunc {
	sortable := func(number int) string { return fmt.Sprintf("%05d", number) }
	entries := map[string]string{}
	for number, p := range u.Parts {
		entries[sortable(number)] = fmt.Sprintf("<Part><PartNumber>%d</PartNumber><LastModified>%s</LastModified></Part>",
			number, p.Stored.Format(time.RFC3339))
	}
	after, _ := strconv.Atoi(r.URL.Query().Get("part-number-marker"))
	return page("ListPartsResult", "NextPartNumberMarker", entries, sortable(after), m.PageSize)
}
