package client

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

func usualPage(t testing.TB) []byte {
	body, err := json.Marshal(api.QueryPage{Prefix: "a/", NextCursor: "next", Items: []api.Item{
		{Key: []byte("a/1"), Value: []byte("{\"text\":\"é\\n\"}\n\x00"), Version: 1, TTL: time.Second},
		{Key: []byte("a/2"), Value: []byte{}, Version: 2},
		{Key: []byte("a/3"), Version: 3, Size: new(0)},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func TestUsualPageIsScannedIntoItsOwnMemory(t *testing.T) {
	body := usualPage(t)
	var want itemPage
	if err := json.Unmarshal(body, &want); err != nil {
		t.Fatal(err)
	}
	got, err := scanPage(body)
	clear(body)
	if err != nil || len(got.Items) != 3 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

// FuzzDecodePage shows that decodePage has the result of json.Unmarshal.
func FuzzDecodePage(f *testing.F) {
	f.Add(usualPage(f))
	f.Add(bytes.Replace(usualPage(f), []byte(`"version":3`), []byte(`"version":3,"later":[1]`), 1))
	for _, body := range []string{
		`{"items":[]}`, `{"items":null}`, `{"items":[{}]}`, `{"items":[{"key":""}]}`, `{"items":[{"key":"a"}]} x`, `{"items":[{"key":"a"}`,
		`{"items":[{"key":"a"},{"key_b64":"/w==","value_b64":"/w=="}],"prefix_b64":"/w=="}`, `{"items":[{"key":"a"}],"prefixes":["b/"]}`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var want itemPage
		wantErr := json.Unmarshal(body, &want)
		got, err := decodePage(body)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v, %v", got, err, want, wantErr)
		}
	})
}
