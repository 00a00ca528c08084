package fieldindex_test

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/seed"
)

type fataler interface {
	Fatalf(format string, args ...any)
}

// newIndex returns an index with fields in the short form.
func newIndex(t fataler, name, prefix string, fields ...string) *fieldindex.Index {
	d := fieldindex.Definition{Name: name, Prefix: []byte(prefix)}
	for _, f := range fields {
		field, err := fieldindex.ParseField(f, fieldindex.Text)
		if err != nil {
			t.Fatalf("%v", err)
		}
		d.Fields = append(d.Fields, field)
	}
	id := fieldindex.ID(1)
	for _, c := range name {
		id = id*131 + fieldindex.ID(c)
	}
	x, err := fieldindex.New(id, d)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return x
}

func encode(x *fieldindex.Index, value, contentType string) (fields []byte, misfit bool) {
	return encodeWith(new(fieldindex.Encoder), x, value, contentType)
}

func encodeLegacy(x *fieldindex.Index, value, contentType string) (fields []byte, misfit bool) {
	return encodeWith(&fieldindex.Encoder{Legacy: true}, x, value, contentType)
}

func encodeWith(e *fieldindex.Encoder, x *fieldindex.Index, value, contentType string) (fields []byte, misfit bool) {
	e.Encode([]*fieldindex.Index{x}, []byte(value), contentType, func(_ *fieldindex.Index, f []byte, m bool) {
		fields, misfit = slices.Clone(f), m
	})
	return fields, misfit
}

// encodeOne returns the encoding of one JSON value as a field of a type.
func encodeOne(t fataler, typ fieldindex.Type, token string) (field []byte, misfit bool) {
	return encode(newIndex(t, "x", "", "/f:"+string(typ)), `{"f":`+token+`}`, "")
}

// encodeOneLegacy is encodeOne by the rules below feature.Totals.
func encodeOneLegacy(t fataler, typ fieldindex.Type, token string) (field []byte, misfit bool) {
	return encodeLegacy(newIndex(t, "x", "", "/f:"+string(typ)), `{"f":`+token+`}`, "")
}

// TestGoldenBytes holds the encodings. They are on disk, in cursors and in messages between nodes, so none may change.
func TestGoldenBytes(t *testing.T) {
	for _, tt := range []struct {
		typ         fieldindex.Type
		token, want string
	}{
		{fieldindex.Text, `null`, "01"},
		{fieldindex.Text, `""`, "020001"},
		{fieldindex.Text, `"a\u0000é"`, "026100ffc3a90001"},
		{fieldindex.Text, `"` + strings.Repeat("a", 256) + `"`, "02" + strings.Repeat("61", 256) + "0001"},
		{fieldindex.Text, `"` + strings.Repeat("a", 257) + `"`, "02" + strings.Repeat("61", 256) + "0002" +
			"e8d95cc2b4bc198c54b40bd214df958afb65f5e73d2c2eafe0593cf5c635c1f0"},
		{fieldindex.Number, `-0.0`, "0202"},
		{fieldindex.Number, `120`, "020303ea313200"},
		{fieldindex.Number, `-0.012`, "0201fc19cecdff"},
		{fieldindex.Number, `1e1000`, "020307d03100"},
		{fieldindex.Number, `1e-1000`, "020300003100"},
		{fieldindex.Decimal, `120`, "020303ea313200"},
		{fieldindex.Decimal, `"120.00"`, "020303ea313200"},
		{fieldindex.Decimal, `"-0.012"`, "0201fc19cecdff"},
		{fieldindex.Time, `"1970-01-01T00:00:00Z"`, "02800000000000000000"},
		{fieldindex.Time, `"1970-01-01t01:00:01.0000000029+01:00"`, "02800000000100000002"},
		{fieldindex.Time, `"1969-12-31T23:59:60Z"`, "027fffffffff3b9ac9ff"},
		{fieldindex.Boolean, `false`, "0200"},
		{fieldindex.Boolean, `true`, "0201"},
	} {
		if got, misfit := encodeOne(t, tt.typ, tt.token); hex.EncodeToString(got) != tt.want || misfit {
			t.Errorf("%s %.40s: %x (misfit: %t), want %s", tt.typ, tt.token, got, misfit, tt.want)
		}
		if got, misfit := encodeOneLegacy(t, tt.typ, tt.token); hex.EncodeToString(got) != tt.want || misfit {
			t.Errorf("%s %.40s by the legacy rules: %x (misfit: %t), want %s", tt.typ, tt.token, got, misfit, tt.want)
		}
	}
}

func TestFurtherSpellingsOfTimes(t *testing.T) {
	for spelling, plain := range map[string]string{
		`"2027-03-01 10:00:30Z"`:       `"2027-03-01T10:00:30Z"`,
		`"2027-03-01T10:00Z"`:          `"2027-03-01T10:00:00Z"`,
		`"2027-03-01T10:00:30.5+0130"`: `"2027-03-01T08:30:30.5Z"`,
		`"2027-03-01T10:00:30-01"`:     `"2027-03-01T11:00:30Z"`,
		`"2027-03-01 10:00+01:00"`:     `"2027-03-01T09:00:00Z"`,
	} {
		want, _ := encodeOne(t, fieldindex.Time, plain)
		if got, misfit := encodeOne(t, fieldindex.Time, spelling); !bytes.Equal(got, want) || misfit {
			t.Errorf("%s: %x (misfit: %t), want %x", spelling, got, misfit, want)
		}
		if got, misfit := encodeOneLegacy(t, fieldindex.Time, spelling); string(got) != null || !misfit {
			t.Errorf("%s by the legacy rules: %x (misfit: %t), want null, and a misfit", spelling, got, misfit)
		}
	}
}

// The encodings of the fields without a value.
const (
	null  = "\x01"
	unfit = "\x03"
)

func TestWhatFits(t *testing.T) {
	zeros := strings.Repeat("0", 5000)
	for typ, tt := range map[fieldindex.Type]struct{ fit, misfit []string }{
		fieldindex.Text: {
			[]string{`"\ud83d\ude00"`, `"7"`, `null`},
			[]string{`"\ud800"`, `"\ude00\ud83d"`, `7`, `true`, `["a"]`, `{}`},
		},
		fieldindex.Number: {
			[]string{`0e99999999999999999999999`, `-1e1000`, `10e999`, `0.1e-999`, strings.Repeat("9", 100), "1" + zeros + "e-5000", "0." + zeros + "1E+5000"},
			[]string{`"7"`, `1.1e1000`, `2e1000`, `9e-1001`, strings.Repeat("9", 101), `1e18446744073709551617`, `1e-18446744073709551617`, `true`, `[1]`},
		},
		fieldindex.Decimal: {
			[]string{`7`, `"7"`, `"-19.90"`, `"1e3"`, `"\u0037"`, `null`},
			[]string{`""`, `" 7"`, `"7 "`, `"+7"`, `"07"`, `".5"`, `"7,5"`, `"7 EUR"`, `"NaN"`, `"true"`, `"null"`, `"\"7\""`, `"[7]"`, `"2e1000"`, `true`},
		},
		fieldindex.Time: {
			[]string{`"0000-01-01T00:00:00+23:59"`, `"9999-12-31T23:59:59-23:59"`, `"2028-02-29T00:00:00z"`, `"2027-01-01T00:00:00.` + zeros + `\u005a"`},
			[]string{
				`"2027-01-01T00:00:00"`, `"2027-01-01"`, `"2027-01-01 00:00"`, `"2027-02-29T00:00:00Z"`, `"2027-13-01T00:00:00Z"`,
				`"2027-00-10T00:00:00Z"`, `"2027-01-00T00:00:00Z"`, `"2027-01-01T24:00:00Z"`, `"2027-01-01T00:60:00Z"`, `"2027-01-01T00:00:61Z"`,
				`"2027-01-01T00:00:00.Z"`, `"2027-01-01T00:00:00,5Z"`, `"2027-01-01T00:00:00+010"`, `"2027-01-01T00:00:00+24:00"`,
				`"2027-01-01T00:00:00+01:60"`, `"2027-01-01T0:00:00Z"`, `"2027-01-01T00:00:00Z "`, `1798761600`, `""`,
				`"2027-01-01T00Z"`, `"2027-01-01T00:00.5Z"`, `"2027-01-01T00:00+0160"`, `"2027-01-01T00:00+24"`, `"2027-01-01T00:00+01:"`,
			},
		},
		fieldindex.Boolean: {[]string{`true`, `false`}, []string{`"true"`, `0`, `1`}},
	} {
		for _, token := range tt.fit {
			if _, misfit := encodeOne(t, typ, token); misfit {
				t.Errorf("%.50s does not fit the type %s", token, typ)
			}
		}
		for _, token := range tt.misfit {
			if field, misfit := encodeOne(t, typ, token); !misfit || string(field) != unfit {
				t.Errorf("%.50s as %s: %x, misfit: %t; want unfit, and a misfit", token, typ, field, misfit)
			}
			if field, misfit := encodeOneLegacy(t, typ, token); !misfit || string(field) != null {
				t.Errorf("%.50s as %s by the legacy rules: %x, misfit: %t; want null, and a misfit", token, typ, field, misfit)
			}
		}
	}
}

func TestFieldsOfRecords(t *testing.T) {
	x := newIndex(t, "x", "", "/a", "/b/0:number")
	const text, hundred = "\x02x\x00\x01", "\x02\x03\x03\xea1\x00"
	for _, tt := range []struct{ name, value, contentType, want string }{
		{"escapes and spelling", `{"b":[1e2],"\u0061":"\u0078"}`, "text/plain", text + hundred},
		{"a member in place of an element", `{"a":"x","b":{"0":100.0}}`, "", text + hundred},
		{"a counter", `17`, "", null + null},
		{"a step meets a scalar", `{"a":null,"b":3}`, "", null + null},
		{"one field is unfit", `{"a":"x","b":["1"]}`, "", text + unfit},
		{"one field is unfit, and the other absent", `{"a":1}`, "", unfit + null},
		{"a repeated member elsewhere", `{"a":"x","c":1,"c":2}`, "", text + null},
		{"a repeated member on a path", `{"a":"x","b":[1],"b":[1]}`, "", unfit + unfit},
		{"no JSON", `{"a":"x"`, "", unfit + unfit},
		{"empty", ``, "", unfit + unfit},
		{"too deep", `{"a":"x","c":` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + `}`, "", unfit + unfit},
		{"a content encoding", `{"a":"x"}`, keyformat.JoinMediaType("application/json", "gzip"), unfit + unfit},
		{"a Redis hash", `{"a":"x"}`, keyformat.RedisHash, unfit + unfit},
	} {
		isMisfit, legacy := strings.HasPrefix(tt.want, unfit) || strings.HasSuffix(tt.want, unfit), tt.want
		if isMisfit {
			legacy = strings.ReplaceAll(legacy, unfit, null)
		}
		if got, misfit := encode(x, tt.value, tt.contentType); string(got) != tt.want || misfit != isMisfit {
			t.Errorf("%s: %x, misfit: %t; want %x, %t", tt.name, got, misfit, tt.want, isMisfit)
		}
		if got, misfit := encodeLegacy(x, tt.value, tt.contentType); string(got) != legacy || misfit != isMisfit {
			t.Errorf("%s by the legacy rules: %x, misfit: %t; want %x, %t", tt.name, got, misfit, legacy, isMisfit)
		}
	}
}

func TestRepeatedMemberAffectsOnlyItsIndex(t *testing.T) {
	misfits := map[string]bool{}
	indexes := []*fieldindex.Index{newIndex(t, "a", "", "/a"), newIndex(t, "b", "", "/b")}
	new(fieldindex.Encoder).Encode(indexes, []byte(`{"a":"1","a":"2","b":"3"}`), "", func(x *fieldindex.Index, _ []byte, misfit bool) {
		misfits[x.Name] = misfit
	})
	if !misfits["a"] || misfits["b"] {
		t.Errorf("misfits: %v", misfits)
	}
}

func TestEncodeAllocatesNothing(t *testing.T) {
	indexes := []*fieldindex.Index{newIndex(t, "x", "", "/a", "/n:number", "/t:time", "/b:boolean")}
	value := []byte(`{"a":"\u00e9","n":-12.5e3,"t":"2027-01-01T00:00:00.5+01:00","b":true,"z":[[{}]]}`)
	var e fieldindex.Encoder
	if n := testing.AllocsPerRun(10, func() { e.Encode(indexes, value, "", func(*fieldindex.Index, []byte, bool) {}) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// sample is a value of a field, as JSON and as the reference sees it. The reference is nil for null.
type sample struct {
	token     string
	reference any
}

// unfitValue is the reference of all values that do not fit their type.
type unfitValue struct{}

func (s sample) isUnfit() bool { return s.reference == unfitValue{} }

// class orders null, the values and the unfit ones.
func (s sample) class() int {
	switch {
	case s.reference == nil:
		return 0
	case s.isUnfit():
		return 2
	}
	return 1
}

func drawSample(t *rapid.T, typ fieldindex.Type) sample {
	switch rapid.IntRange(0, 7).Draw(t, "class") {
	case 6:
		return sample{rapid.SampledFrom([]string{`[1]`, `{}`}).Draw(t, "unfit"), unfitValue{}}
	case 7:
		return sample{token: "null"}
	}
	switch typ {
	case fieldindex.Number, fieldindex.Decimal:
		token := rapid.OneOf(
			rapid.SampledFrom([]string{"9007199254740992", "9007199254740993", "9007199254740993.0", "0", "-0", "100", "1e2", "-1", "-1.5", "-15"}),
			rapid.StringMatching(`-?(0|[1-9][019]{0,3})(\.[019]{1,3})?([eE][+-]?[0-2])?`),
			rapid.StringMatching(`-?[1-9][0-9]{0,49}\.[0-9]{1,50}e[+-]?[0-8]?[0-9]{1,2}`),
		).Draw(t, "number")
		exact, _ := new(big.Rat).SetString(token)
		if typ == fieldindex.Decimal && rapid.Bool().Draw(t, "quoted?") {
			token = `"` + token + `"`
		}
		return sample{token, exact}
	case fieldindex.Time:
		seconds := rapid.OneOf(rapid.Int64Range(-2, 2), rapid.Int64Range(-62e9, 253e9)).Draw(t, "seconds")
		at := time.Unix(seconds, rapid.SampledFrom([]int64{0, 1, 5e8, 999_999_999}).Draw(t, "nanoseconds"))
		zone := time.FixedZone("", 60*rapid.IntRange(-1439, 1439).Draw(t, "offset"))
		return sample{`"` + at.In(zone).Format(time.RFC3339Nano) + `"`, at}
	case fieldindex.Boolean:
		b := rapid.Bool().Draw(t, "boolean")
		return sample{fmt.Sprint(b), b}
	case fieldindex.Text:
	}
	text := strings.Repeat(rapid.SampledFrom([]string{"a", "\x00"}).Draw(t, "filler"), rapid.SampledFrom([]int{0, 0, 0, 254, 255, 256}).Draw(t, "length"))
	text += rapid.StringOfN(rapid.RuneFrom([]rune("\x00\x01\x02aAé\uffff😀")), 0, 2, -1).Draw(t, "text")
	token, _ := json.Marshal(text)
	return sample{string(token), text}
}

// compareSamples returns the order that the contract states. It is not specified for different texts that share their first 256 bytes.
func compareSamples(a, b sample) (order int, specified bool) {
	rank := map[any]int{false: 0, true: 1}
	if a.class() != 1 || b.class() != 1 {
		return cmp.Compare(a.class(), b.class()), true
	}
	switch x := a.reference.(type) {
	case *big.Rat:
		y, _ := b.reference.(*big.Rat)
		return x.Cmp(y), true
	case time.Time:
		y, _ := b.reference.(time.Time)
		return x.Compare(y), true
	case string:
		y, _ := b.reference.(string)
		return strings.Compare(x, y), x == y || len(x) <= 256 || len(y) <= 256 || x[:256] != y[:256]
	}
	return cmp.Compare(rank[a.reference], rank[b.reference]), true
}

type sampleRecord struct {
	fields   [2]sample
	key      string
	position []byte
}

func drawRecord(t *rapid.T, x *fieldindex.Index) (r sampleRecord) {
	r.fields = [2]sample{drawSample(t, x.Fields[0].Type), drawSample(t, x.Fields[1].Type)}
	r.key = rapid.SampledFrom([]string{"\x00", "\x00\x01", "k", "\xff", "\xff\xff"}).Draw(t, "key")
	value := fmt.Sprintf(`{"b":%s,"a":%s}`, r.fields[1].token, r.fields[0].token)
	fields, misfit := encode(x, value, "")
	r.position = append(fields, r.key...)
	if misfit != slices.ContainsFunc(r.fields[:], sample.isUnfit) || string(x.KeyAt(r.position)) != r.key ||
		!new(fieldindex.Encoder).BelongsAt(x, r.position, []byte(value), "") {
		t.Fatalf("%s: misfit: %t; the key of its position is %q, want %q", value, misfit, x.KeyAt(r.position), r.key)
	}
	return r
}

// TestOrderAgainstReference compares positions with exact numbers, instants and texts, and the range of a query with what it asks for.
func TestOrderAgainstReference(t *testing.T) {
	types := rapid.SampledFrom([]string{"text", "number", "decimal", "time", "boolean"})
	seed.Check(t, func(t *rapid.T) {
		x := newIndex(t, "x", "", "/a:"+types.Draw(t, "first type"), "/b:"+types.Draw(t, "second type"))
		records := make([]sampleRecord, 16)
		for i := range records {
			records[i] = drawRecord(t, x)
		}
		for _, a := range records {
			for _, b := range records {
				checkOrder(t, a, b)
				checkRanges(t, x, a, b)
			}
		}
	})
}

func checkOrder(t *rapid.T, a, b sampleRecord) {
	want, specified := compareSamples(a.fields[0], b.fields[0])
	if want == 0 {
		want, specified = compareSamples(a.fields[1], b.fields[1])
	}
	want = cmp.Or(want, strings.Compare(a.key, b.key))
	if got := bytes.Compare(a.position, b.position); got != want && (specified || got == 0) {
		t.Fatalf("the order of %v and %v is %d, want %d", a, b, got, want)
	}
}

// checkRanges checks whether queries with the values of one record select another one.
func checkRanges(t *rapid.T, x *fieldindex.Index, from, r sampleRecord) {
	expect := func(q fieldindex.Query, want bool) {
		low, high, err := x.Bounds(q)
		if got := bytes.Compare(low, r.position) <= 0 && bytes.Compare(r.position, high) < 0; err != nil || got != want {
			t.Fatalf("equal %q, start %s, end %s selects %v: %t, %v", q.Equal, q.Start, q.End, r.fields, got, err)
		}
	}
	values := [][]byte{[]byte(from.fields[0].token), []byte(from.fields[1].token)}
	expect(fieldindex.Query{}, true)
	expect(fieldindex.Query{Misfits: true}, false)
	equal := true
	for i, bound := range from.fields {
		if bound.isUnfit() { // no query can name it
			return
		}
		order, _ := compareSamples(r.fields[i], bound)
		if text, _ := bound.reference.(string); bound.reference != nil && len(text) <= 256 {
			inRange := equal && r.fields[i].class() == 1
			expect(fieldindex.Query{Equal: values[:i], Start: values[i]}, inRange && order >= 0)
			expect(fieldindex.Query{Equal: values[:i], End: values[i]}, inRange && order < 0)
		}
		equal = equal && order == 0
		expect(fieldindex.Query{Equal: values[:i+1]}, equal)
	}
}

// FuzzEncode checks that each value has a position from which its key comes back, and that KeyAt survives any bytes.
func FuzzEncode(f *testing.F) {
	for _, token := range []string{`"a\u0000"`, `-1.50e+3`, `"2027-01-01T00:00:00.25-01:30"`, `true`, `[`, "\x02\x00", "\x02\x01"} {
		f.Add(token)
	}
	f.Fuzz(func(t *testing.T, token string) {
		for _, x := range []*fieldindex.Index{newIndex(t, "x", "", "/f", "/f:number", "/f:time", "/f:boolean"), newIndex(t, "y", "", "/f:decimal")} {
			fields, _ := encode(x, `{"f":`+token+`}`, "")
			if key := x.KeyAt(append(fields, "\xffk"...)); string(key) != "\xffk" {
				t.Errorf("the key after %x is %q", fields, key)
			}
			if legacy, misfit := encodeLegacy(x, `{"f":`+token+`}`, ""); !misfit && !bytes.Equal(legacy, fields) {
				t.Errorf("the fields change from %x to %x, although the conversion visits only misfits", legacy, fields)
			}
			x.KeyAt([]byte(token))
			_, _, _ = x.Bounds(fieldindex.Query{Start: []byte(token)})
		}
	})
}
