package web_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/browser"
)

func longIndexName(i int) string { return fmt.Sprintf("w%063d", i) }

// indexes: the cluster has as many as it may. Its health warns of some with long names.
func indexes() scene {
	s := newScene(6, 3, 64)
	stock := []api.IndexField{{Field: "/name", Type: "text"}, {Field: "/in_stock", Type: "number"}, {Field: "/checked", Type: "time"}}
	due := []api.IndexField{{Field: "/due", Type: "time"}}
	s.indexes = []api.IndexStatus{
		{Index: api.Index{Name: "due", Fields: due}, Bytes: 2e9, Building: map[string]int{"n1": 80, "n2": 95, "n3": 7, "n4": 60, "n5": 99}},
		{Index: api.Index{Name: "odd", Prefix: "\xff/", Fields: []api.IndexField{{Field: "/" + markup, Type: "boolean"}}}, Misfits: 1000},
		{Index: api.Index{Name: "stock", Prefix: "stock/", Fields: stock}, Bytes: 4200, Misfits: 3, Building: map[string]int{"n2": 40}},
	}
	long := slices.Repeat([]api.IndexField{{Field: "/" + strings.Repeat("member", 12), Type: "text"}}, 4)
	for i := range 61 {
		s.indexes = append(s.indexes, api.IndexStatus{Index: api.Index{Name: longIndexName(i), Prefix: strings.Repeat("p", 90), Fields: long}})
	}
	summary := "The first build of the index " + longIndexName(1) + " has stalled on n3."
	effect := `"ringkv index create" keeps waiting, and queries get 503 index_building while such a node leads a partition. ` +
		"No record is affected."
	s.health = object{
		"state": "warning", "summary": summary, "effect": effect,
		"problems": []object{
			{"code": "index_stalled", "state": "warning", "subject": "n3", "summary": summary, "effect": effect, "steps": []api.HealthStep{
				{Text: "Free space on the disk of n3, or enlarge it. A build pauses on a nearly full disk, and continues by itself."},
				{
					Text:   "If you can do without the index, drop it. That deletes no record, and frees the space of its entries.",
					Action: "index drop " + longIndexName(1),
				},
			}},
			{
				"code": "index_unavailable", "state": "warning", "subject": "n2",
				"summary": "The indexes stock and " + longIndexName(2) + " refuse queries.",
				"effect":  "Queries get 503 index_building, because n2 leads partitions without having their entries. No record is affected.",
				"steps":   []api.HealthStep{{Text: `Wait until the entries are built on n2. "ringkv index list" shows the progress.`}},
			},
		},
		"checks": append(s.checks(nil), object{"code": "indexes", "state": "warning", "summary": "62 of 64 ready, 1 unavailable, 1 stalled"}),
	}
	return s
}

func (s *scene) listIndexes(w http.ResponseWriter) {
	if s.noMajority {
		refuse(w, http.StatusServiceUnavailable, "unavailable", "the metadata group has no majority")
		return
	}
	answer(w, api.IndexList{Indexes: append([]api.IndexStatus{}, s.indexes...)})
}

// query answers a request if it is the query of an index.
func (m *mock) query(w http.ResponseWriter, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, api.PathIndexes+"/") {
		return false
	}
	m.mu.Lock()
	handle := m.queries
	m.mu.Unlock()
	if handle == nil {
		handle = somePage
	}
	handle(w, r)
	return true
}

// somePage answers with 12 records. Their keys end in the cursor, so each page has new ones.
func somePage(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	q, _ := api.DecodeIndexQuery(body) // answerQueries checks the requests
	items := []object{{"key": "stock/low" + q.Cursor, "value": "3"}, {"key": "stock/new" + q.Cursor, "value": `{"name":"","in_stock":"7"}`}}
	for i := range 10 {
		value := fmt.Sprintf(`{"name":"Winter boots, size %d","in_stock":%d,"checked":"2026-12-20T13:55:02Z"}`, 36+i, 53*i)
		items = append(items, object{"key": fmt.Sprint("stock/sku-", 8835+i, q.Cursor), "value": value})
	}
	page := object{"items": items, "next_cursor": q.Cursor + "c"}
	if len(q.Where) > 0 {
		page["misfits"] = api.Misfits{Count: 3, Key: "stock/new"}
	}
	answer(w, page)
}

// answerQueries waits for the first page, and lets a function answer the following queries.
func answerQueries(t *testing.T, m *mock, tab *browser.Tab, handle func(w http.ResponseWriter, q api.IndexQuery)) {
	tab.UntilText("12 records so far")
	m.set(func(m *mock) {
		m.queries = func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // a part of it cannot be decoded
			q, err := api.DecodeIndexQuery(body)
			if err != nil {
				t.Errorf("%s: %v", body, err)
			}
			handle(w, q)
		}
	})
}

func pageWith(cursor string, keys ...string) object {
	items := []object{}
	for _, key := range keys {
		items = append(items, object{"key": key, "value": "{}"})
	}
	return object{"items": items, "next_cursor": cursor}
}

func untilRecords(tab *browser.Tab, keys string) {
	tab.Until("the records "+keys, fmt.Sprintf(`[...document.querySelectorAll(".entries a")].map(a => a.textContent).join(" ") === %q`, keys))
}

// refreshFeeds makes the page ask at once for what it would ask for within seconds.
func refreshFeeds(tab *browser.Tab) {
	browser.Eval[bool](tab, `import("/ui/feeds.js").then(({ refresh }) => (refresh(), true))`)
}

func listOfIndexes(t *testing.T, _ *mock, tab *browser.Tab) {
	tab.UntilText(longIndexName(60))
	rows := browser.Eval[[]string](tab, `[...document.querySelectorAll(".indexes tbody tr")].map(
		row => [...row.cells].map(cell => cell.innerText.replace(/\s+/g, " ")).join("|"))`)
	want := []string{
		"due all keys by /due (time)|building: n3 7%, n4 60%, n1 80% and 2 more|2 GB|0",
		`odd \xff/ by /` + markup + " (boolean)|ready|0 B|1,000+",
		"stock stock/ by /name (text), /in_stock (number), /checked (time)|building: n2 40%|4.2 KB|3",
	}
	if len(rows) != 64 || !slices.Equal(rows[:3], want) {
		t.Errorf("got the rows %q, want 64 that begin with %q", rows, want)
	}
}

func noIndexes(_ *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("There are no indexes. An administrator creates one like this: ringkv index create")
	m.set(func(m *mock) { m.scene.noMajority = true })
	tab.Do(chromedp.Reload())
	tab.UntilText("The metadata group has no majority.")
}

func indexWarnings(_ *testing.T, _ *mock, tab *browser.Tab) {
	tab.UntilText("frees the space of its entries. ringkv index drop " + longIndexName(1))
	tab.UntilText("refuse queries. Queries get 503")
	tab.UntilText("Indexes 62 of 64 ready")
}

func emptyPages(t *testing.T, m *mock, tab *browser.Tab) {
	pages := map[string]object{"": pageWith("1"), "1": pageWith("2", "a"), "2": pageWith("3"), "3": pageWith("4", "b"), "4": pageWith("")}
	answerQueries(t, m, tab, func(w http.ResponseWriter, q api.IndexQuery) { answer(w, pages[q.Cursor]) })
	tab.Click("Run the query")
	untilRecords(tab, "a")
	tab.Click("Show more")
	untilRecords(tab, "a b")
	tab.Click("Show more")
	tab.Until("the end", `document.querySelector(".foot").innerText === "2 records"`)
}

// The page gets the answers in the wrong order, and counts those that it has read.
func lateAnswer(t *testing.T, m *mock, tab *browser.Tab) {
	release := make(chan struct{})
	answerQueries(t, m, tab, func(w http.ResponseWriter, q api.IndexQuery) {
		if q.Reverse {
			answer(w, pageWith("", "newer"))
			return
		}
		select {
		case <-release:
		case <-t.Context().Done():
		}
		answer(w, pageWith("", "older"))
	})
	browser.Eval[int](tab, `const { json } = Response.prototype;
		Response.prototype.json = function () { return json.call(this).finally(() => setTimeout(() => setTimeout(() => answers++))); };
		window.answers = 0`)
	tab.Click("Run the query")
	tab.Click("Reverse")
	tab.Click("Run the query")
	untilRecords(tab, "newer")
	close(release)
	tab.Until("both answers", `answers === 2 && new Promise(done => setTimeout(done, 0, true))`)
	if text := tab.Text(); strings.Contains(text, "older") || !strings.Contains(text, "newer") {
		t.Errorf("the late answer has changed the result: %s", text)
	}
}

func failedQuery(t *testing.T, m *mock, tab *browser.Tab) {
	answerQueries(t, m, tab, func(w http.ResponseWriter, _ api.IndexQuery) {
		refuse(w, http.StatusServiceUnavailable, "index_building", "a node is still building the index")
	})
	tab.Click("Show more")
	tab.UntilText("The index is still being built.")
	tab.UntilText("stock/sku-8844") // the earlier pages stay
	m.set(func(m *mock) { m.gateway = http.StatusGatewayTimeout })
	tab.Click("Show more")
	tab.UntilText("The node answered with status 504.") // and not that it may have made a change
	m.set(func(m *mock) { m.gateway, m.queries = 0, nil })
	tab.Click("Show more")
	tab.UntilText("24 records so far")
	m.set(func(m *mock) {
		m.queries = func(w http.ResponseWriter, _ *http.Request) { // the index was dropped and created again
			w.WriteHeader(http.StatusBadRequest)
			answer(w, object{"type": problemTypeBase + "invalid_request", "where": "/cursor", "detail": "/cursor belongs to another index"})
		}
	})
	tab.Click("Show more")
	tab.UntilText("The index was dropped. Run the query again.")
}

// A name that is repeated beside the path of a field does not make the field null.
func repeatedName(t *testing.T, m *mock, tab *browser.Tab) {
	answerQueries(t, m, tab, func(w http.ResponseWriter, _ api.IndexQuery) {
		answer(w, object{"items": []object{{"key": "a", "value": `{"price":{"tax":1,"tax":2,"amount":8990}}`}}})
	})
	m.set(func(m *mock) {
		m.scene = indexes()
		m.scene.indexes[2].Fields = []api.IndexField{{Field: "/price/amount", Type: "number"}}
	})
	refreshFeeds(tab)
	untilRecords(tab, "a")
	if row := browser.Eval[string](tab, `document.querySelector(".entries tbody tr").innerText`); !strings.Contains(row, "8990") {
		t.Errorf("the row %q lacks the field's value", row)
	}
}

func recordAfterQuery(_ *testing.T, m *mock, tab *browser.Tab) {
	const shows = `document.querySelector(".record .code")?.innerText.trim() === %q`
	tab.Until("the record", fmt.Sprintf(shows, "3"))
	m.keys.set("stock/low", "99")
	tab.Click("Run the query")
	tab.Until("the changed record", fmt.Sprintf(shows, "99"))
}

// While somebody types, the build ends and the warning above the view goes away.
func refreshWhileTyping(t *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("has stalled")
	tab.Do(chromedp.KeyEvent("6"))
	tab.Click("stock")
	asked := make(chan string, 1)
	answerQueries(t, m, tab, func(w http.ResponseWriter, q api.IndexQuery) {
		asked <- fmt.Sprintf("%s", q.Equal)
		answer(w, pageWith(""))
	})
	tab.Do(chromedp.KeyEvent("/" + kb.Backspace)) // chromedp types a character even if the page has taken its key
	tab.Do(chromedp.KeyEvent("bts" + kb.ArrowLeft + kb.ArrowLeft))
	m.set(func(m *mock) {
		m.scene = newScene(6, 3, 64)
		m.scene.indexes = indexes().indexes
		m.scene.indexes[2].Building = nil
	})
	refreshFeeds(tab)
	tab.Until("the new state", `!document.querySelector(".strip") && document.querySelector(".indexes").innerText.includes("ready")`)
	tab.Do(chromedp.KeyEvent("oo" + kb.Tab + kb.Tab + "12" + kb.Enter))
	tab.UntilText("No record matches.")
	if got, want := <-asked, `["boots" 12]`; got != want {
		t.Errorf("the node was asked for %s, want %s", got, want)
	}
}
