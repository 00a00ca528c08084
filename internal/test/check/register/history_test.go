package register

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

func put(v string, status Status, version uint64) Op {
	return Op{Request: Request{Kind: Put, Value: v}, Response: Response{Status: status, Version: version}}
}

func get(v string, version uint64) Op {
	return Op{Request: Request{Kind: Get}, Response: Response{Status: Found, Value: v, Version: version}}
}

func (op Op) when(cond Condition, version uint64) Op {
	op.Request.Cond, op.Request.Version = cond, version
	return op
}

// oneAfterTheOther gives operation i the seconds from 10i to 10i+5.
func oneAfterTheOther(ops []Op) []Op {
	for i := range ops {
		ops[i].Call, ops[i].Return = int64(10*i), int64(10*i+5)
		ops[i].Request.At, ops[i].Response.At = time.Duration(10*i)*time.Second, time.Duration(10*i+5)*time.Second
	}
	return ops
}

func TestCheck(t *testing.T) {
	gone := Op{Request: Request{Kind: Get}, Response: Response{Status: Absent}}
	deleted := Op{Request: Request{Kind: Delete}, Response: Response{Status: Done}}
	a, lost := put("a", Created, 5), put("u", Unknown, 0)
	brief := a
	brief.Request.TTL = 20 * time.Second
	for name, c := range map[string]struct {
		ops []Op
		ok  bool
	}{
		"read your write":              {[]Op{a, get("a", 5)}, true},
		"read without a version":       {[]Op{a, get("a", 0), get("a", 5)}, true},
		"lost write":                   {[]Op{a, gone}, false},
		"stale read":                   {[]Op{a, put("b", Replaced, 6), get("a", 5)}, false},
		"wrong version":                {[]Op{a, get("a", 6)}, false},
		"version goes back":            {[]Op{a, put("b", Replaced, 4)}, false},
		"version repeats after delete": {[]Op{a, deleted, put("b", Created, 5)}, false},
		"created twice":                {[]Op{a, put("b", Created, 6)}, false},
		"deleted":                      {[]Op{a, deleted, gone, deleted}, true},
		"read after delete":            {[]Op{a, deleted, get("a", 5)}, false},
		"unknown took effect":          {[]Op{a, lost, get("u", 6)}, true},
		"unknown had none":             {[]Op{a, lost, get("a", 5)}, true},
		"unknown came and went":        {[]Op{a, lost, get("u", 6), get("a", 5)}, false},
		"unknown reuses a version":     {[]Op{a, lost, get("u", 5)}, false},
		"false condition passes":       {[]Op{a, put("b", Replaced, 8).when(IfVersion, 7)}, false},
		"false condition is refused":   {[]Op{a, put("b", Refused, 0).when(IfVersion, 7), put("c", Refused, 5).when(IfAbsent, 0)}, true},
		"true condition is refused":    {[]Op{a, put("b", Refused, 0).when(IfVersion, 5)}, false},
		"refusal names a wrong one":    {[]Op{a, put("b", Refused, 6).when(IfVersion, 7)}, false},
		"refusal misses the key":       {[]Op{a, put("b", RefusedAbsent, 0).when(IfPresent, 0)}, false},
		"two win with one version":     {[]Op{a, lost.when(IfVersion, 5), put("b", Replaced, 6).when(IfVersion, 5), get("u", 7)}, false},
		"expires":                      {[]Op{brief, get("a", 5), gone}, true},
		"expires early":                {[]Op{brief, gone}, false},
	} {
		if err := Check(Response{}, oneAfterTheOther(c.ops), 1000); (err == nil) != c.ok || errors.Is(err, ErrUndecided) {
			t.Errorf("%s: got %v, want linearizable = %v", name, err, c.ok)
		}
	}
}

func TestCheckGivesUp(t *testing.T) {
	var ops []Op
	for i := range 30 {
		ops = append(ops, put(fmt.Sprint(i), Unknown, 0))
	}
	if err := Check(Response{}, oneAfterTheOther(append(ops, get("never written", 1))), 1000); !errors.Is(err, ErrUndecided) {
		t.Errorf("got %v, want ErrUndecided", err)
	}
}
