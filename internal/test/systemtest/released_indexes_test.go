package systemtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// indexes creates an index with a field of each type, and records queries with a cursor and a misfit.
func (w *writer) indexes() {
	w.t.Helper()
	c := w.f.Client()
	defer c.Close()
	x := api.Index{Name: "orders", Prefix: "indexed/", Fields: []api.IndexField{
		{Field: "/paid", Type: "boolean"}, {Field: "/seller"}, {Field: "/total", Type: "number"}, {Field: "/due", Type: "time"},
	}}
	for i := range 6 {
		const order = `{"paid":%t,"seller":"s%d","total":%d.5,"due":"2030-01-0%dT00:00:00+01:00"}`
		w.put(fmt.Sprint("indexed/", i), "", "application/json", fmt.Sprintf(order, i < 2, i%2, 3-i, i+1))
	}
	w.put("indexed/null", "", "application/json", `{}`)
	w.put("indexed/misfit", "", "application/json", `{"total":"7"}`)
	if err := c.CreateIndex(w.t.Context(), x); err != nil {
		w.t.Fatal(err)
	}
	w.record.Index = x.Name
	query := func(body string) exchange {
		return exchange{Method: http.MethodPost, Path: api.PathIndexes + "/" + x.Name + "/query", Body: body}
	}
	var page api.QueryPage
	if err := json.Unmarshal([]byte(w.do(http.StatusOK, query(`{"limit":3}`)).Body), &page); err != nil || page.NextCursor == "" {
		w.t.Fatalf("no cursor: %v", err)
	}
	for _, body := range []string{`{}`, `{"misfits":true}`, `{"equal":[false,"s1"],"start":-1}`, `{"cursor":"` + page.NextCursor + `"}`} {
		w.keep(http.StatusOK, query(body))
	}
}

// awaitIndex waits until the index of a record is ready. A node that was killed may have to build it again.
func awaitIndex(f *fleet.Fleet, name string) {
	f.T.Helper()
	if name == "" {
		return
	}
	c := f.Client()
	defer c.Close()
	f.Eventually("the index is ready", func() bool {
		all, _ := c.Indexes(f.T.Context())
		return slices.ContainsFunc(all, func(x api.IndexStatus) bool { return x.Name == name && len(x.Building) == 0 })
	})
}
