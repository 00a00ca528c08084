package api

import (
	"math"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// Indexes into exportMembers.
const (
	exportKey = iota
	exportKeyB64
	exportValue
	exportValueB64
	exportVersion
	exportTTLMs
	exportTTL
	exportContentType
	exportContentTypeB64
	exportEnd
	exportCount
)

var exportMembers = [...]string{
	exportKey: "key", exportKeyB64: "key_b64", exportValue: "value", exportValueB64: "value_b64", exportVersion: "version",
	exportTTLMs: "ttl_ms", exportTTL: "ttl", exportContentType: "content_type", exportContentTypeB64: "content_type_b64",
	exportEnd: "end", exportCount: "count",
}

// DecodeExport decodes a line of a streamed listing that is to be written again. It is as strict as DecodeTxn, so that nothing in the line
// is lost silently: UnmarshalJSON of StreamLine ignores what it does not know. People write such lines too, so the version may be missing,
// and ttl may stand in place of ttl_ms: a duration such as 30s. The result may share memory with line.
//
// Errors: *InvalidError and *LimitError with a JSON pointer such as "/value".
func DecodeExport(line []byte) (StreamLine, error) {
	var (
		l   StreamLine
		end StreamEnd
	)
	d := txnDecoder{Scanner: strictjson.New(line), maxValue: DefaultMaxValueBytes}
	seen, err := d.Object(exportMembers[:], func(place int) error { return d.exported(&l.Item, &end, place) })
	if err == nil {
		err = d.End()
	}
	if err == nil && seen.Has(exportEnd) {
		l.End = &end
		return l, nil
	}
	if err == nil {
		err = d.checkExported(seen)
	}
	return l, requestError(err)
}

func (d *txnDecoder) exported(it *Item, end *StreamEnd, place int) (err error) {
	var n int64
	switch place {
	case exportKey, exportKeyB64:
		it.Key, err = d.name(place == exportKeyB64)
	case exportValue, exportValueB64:
		it.Value, err = d.value(place == exportValueB64)
	case exportVersion:
		n, err = d.Int(0, math.MaxInt64)
		it.Version = Version(n)
	case exportTTLMs:
		n, err = d.Int(1, MaxTTL.Milliseconds())
		it.TTL = time.Duration(n) * time.Millisecond
	case exportTTL:
		it.TTL, err = d.duration(MinTTL, MaxTTL, "must be a duration from 1ms to 87600h, such as 30s or 1h30m")
	case exportContentType, exportContentTypeB64:
		it.ContentType, err = d.contentType(place == exportContentTypeB64)
	case exportEnd:
		end.End, err = d.Bool()
	case exportCount:
		n, err = d.Int(0, math.MaxInt64)
		end.Count = int(n)
	}
	return err
}

func (d *txnDecoder) checkExported(seen strictjson.Members) error {
	if err := d.exactlyOne(seen, exportMembers[:], "key and key_b64", exportKey, exportKeyB64); err != nil {
		return err
	}
	if err := d.exactlyOne(seen, exportMembers[:], "value and value_b64", exportValue, exportValueB64); err != nil {
		return err
	}
	if seen.Has(exportContentType) && seen.Has(exportContentTypeB64) {
		return d.ErrorAt("cannot be combined with content_type", "content_type_b64")
	}
	if seen.Has(exportTTL) && seen.Has(exportTTLMs) {
		return d.ErrorAt("cannot be combined with ttl_ms", "ttl")
	}
	return nil
}
