package web_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/browser"
)

func (m *mock) total(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	handle := m.totals
	m.mu.Unlock()
	if handle == nil {
		handle = someTotals
	}
	handle(w, r)
}

// someTotals has groups with as many values and totals as the request asks for. With a filter, it meets misfits.
func someTotals(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a part of it cannot be decoded
	q, err := api.DecodeTotals(body)
	if err != nil {
		refuse(w, http.StatusBadRequest, "invalid_request", err.Error())
		return
	}
	if len(q.Where) > 0 && q.OnMisfits != api.MisfitsReport {
		w.WriteHeader(http.StatusConflict)
		answer(w, object{"type": problemTypeBase + "misfits", "code": "misfits", "misfits": api.Misfits{Count: 3, Key: "stock/new"}})
		return
	}
	var groups []object
	sums := []float64{120, 48210.55, -9120.4, 31007.9, 17400}
	for i, name := range []any{nil, "Boots", "Returns", "Sandals", "Slippers"} {
		by, of := []any{}, []object{}
		for range q.GroupBy {
			by = append(by, name)
		}
		for range q.Of {
			of = append(of, object{"count": 2 + 131*i, "sum": sums[i], "min": -19.9, "max": 249.95})
		}
		groups = append(groups, object{"by": by, "count": 3 + 131*i, "of": of})
	}
	if len(q.GroupBy) == 0 {
		groups = groups[:1]
	}
	answer(w, object{"groups": groups})
}

// addRow adds a row to the form. controls has pairs of a label and a value.
func addRow(tab *browser.Tab, button string, controls ...string) {
	tab.Click(button)
	for i := 0; i < len(controls); i += 2 {
		fill(tab, fmt.Sprintf("[aria-label=%q]", controls[i]), controls[i+1])
	}
}

func addFilter(tab *browser.Tab) {
	addRow(tab, "Add a filter", "Filter 1 field", "/state", "Filter 1 value", "sold")
}

func computeTotals(tab *browser.Tab) {
	tab.Click("Totals")
	addRow(tab, "Group by a field", "Group by 1 field", "/kind")
	addRow(tab, "Total a field", "Total of 1 field", "/price")
	tab.Click("Compute the totals")
}

// fillInQuery prepares the visits of TestLooks that show a form in use.
func fillInQuery(tab *browser.Tab, visit string) {
	switch visit {
	case "query-range":
		fill(tab, `[aria-label="/name test"]`, "is null")
		fill(tab, `[aria-label="/in_stock value"]`, "318")
		fill(tab, `[aria-label="/checked test"]`, "is in a range")
	case "query-filter":
		addFilter(tab)
		addRow(tab, "Add a filter", "Filter 2 field", "/state", "Filter 2 test", "is null")
		addRow(tab, "Add a filter", "Filter 3 field", "/checked", "Filter 3 test", "is in a range", "Filter 3 from", "2026-12-01T00:00:00Z")
		addRow(tab, "Add a column", "Column 1 field", "/price")
		tab.Click("Run the query")
		tab.UntilText("This result lacks misfits.")
	case "query-totals":
		computeTotals(tab)
		tab.UntilText("5 groups")
	case "query-misfits":
		addFilter(tab)
		computeTotals(tab)
		tab.UntilText("Show the totals without misfits")
	}
}

// Pages are short or empty, repeat a key, and each report other misfits.
func filteredPages(t *testing.T, m *mock, tab *browser.Tab) {
	pages := map[string]object{
		"": pageWith("1"), "1": pageWith("2", "a"), "2": pageWith("3", "a"), "3": pageWith("4", "b", "a"), "4": pageWith(""),
	}
	pages[""]["misfits"] = api.Misfits{Count: 2, Key: "\xff"}
	pages["3"]["misfits"] = api.Misfits{Count: 999, Key: "later"}
	answerQueries(t, m, tab, func(w http.ResponseWriter, q api.IndexQuery) {
		if len(q.Where) != 1 || fmt.Sprintf("%s %s", q.Where[0].Field, q.Where[0].In) != `/state ["sold"]` {
			t.Errorf("the request with the cursor %q has the filters %v", q.Cursor, q.Where)
		}
		answer(w, pages[q.Cursor])
	})
	addFilter(tab)
	tab.UntilText("The result below does not have your changes yet.")
	tab.Click("Run the query")
	untilRecords(tab, "a")
	tab.UntilText(`This result lacks misfits. 2 records might match, but have a field that does not fit its type, such as \xff.`)
	if got, want := tab.Download("Download CSV", "stock.csv"), "key,/name,/in_stock,/checked\r\na,,,\r\nb,,,\r\n"; got != want {
		t.Errorf("downloaded %q, want %q", got, want)
	}
	tab.UntilText("stock.csv has 2 records. The file lacks misfits. At least 1,000 records might match")
	tab.Click("Show more")
	untilRecords(tab, "a b")
	tab.UntilText(`This result lacks misfits. At least 1,000 records might match, but have a field that does not fit its type, such as \xff.`)
}

// countFiles lets the page count the files that it saves, in the variable files.
func countFiles(tab *browser.Tab) {
	browser.Eval[int](tab, `const { createObjectURL } = URL;
		URL.createObjectURL = blob => (files++, createObjectURL(blob));
		window.files = 0`)
}

func failedDownloads(t *testing.T, m *mock, tab *browser.Tab) {
	countFiles(tab)
	answerQueries(t, m, tab, func(w http.ResponseWriter, q api.IndexQuery) {
		if q.Cursor == "" {
			answer(w, pageWith("1", "a"))
			return
		}
		refuse(w, http.StatusServiceUnavailable, "unavailable", "the partition has no majority")
	})
	tab.Click("Download CSV")
	tab.UntilText("Nothing was saved. The partition has no majority.")

	records := func(count int) func(http.ResponseWriter, api.IndexQuery) {
		return func(w http.ResponseWriter, q api.IndexQuery) {
			first, _ := strconv.Atoi(q.Cursor) // no cursor is 0
			end := min(first+q.Limit, count)
			var keys []string
			for i := first; i < end; i++ {
				keys = append(keys, strconv.Itoa(i))
			}
			if end == count {
				answer(w, pageWith("", keys...))
				return
			}
			answer(w, pageWith(strconv.Itoa(end), keys...))
		}
	}
	answerQueries(t, m, tab, records(100_001))
	tab.Click("Download CSV")
	tab.UntilText("Nothing was saved. A download has at most 100,000 records and 100 MB. Narrow the query")
	if files := browser.Eval[int](tab, "files"); files != 0 {
		t.Errorf("the page has saved %d incomplete files", files)
	}
	answerQueries(t, m, tab, records(100_000))
	if lines := strings.Count(tab.Download("Download CSV", "stock.csv"), "\r\n"); lines != 100_001 {
		t.Errorf("downloaded %d lines, want a header and 100,000 records", lines)
	}
}

// The query has no end.
func cancelledDownload(t *testing.T, m *mock, tab *browser.Tab) {
	countFiles(tab)
	answerQueries(t, m, tab, func(w http.ResponseWriter, _ api.IndexQuery) { answer(w, pageWith("1", "a")) })
	tab.Click("Download CSV")
	tab.UntilText("Reading … 1 record")
	tab.Click("Cancel the download")
	tab.UntilText("The file has all pages of this result, up to 100,000 records and 100 MB.")
	answerQueries(t, m, tab, func(w http.ResponseWriter, _ api.IndexQuery) { answer(w, pageWith("", "b")) })
	got := tab.Download("Download CSV", "stock.csv")
	if files := browser.Eval[int](tab, "files"); files != 1 || !strings.HasSuffix(got, "/checked\r\nb,,,\r\n") {
		t.Errorf("the page has saved %d files, such as %q; want only the second download", files, got)
	}
}

func manyGroups(t *testing.T, m *mock, tab *browser.Tab) {
	var groups []string
	want := "/kind,count,count(/price),sum(/price),min(/price),max(/price)\r\n"
	for i := range 10_000 {
		sum := fmt.Sprintf("1%030d", i) // as floats, they are all equal
		groups = append(groups, fmt.Sprintf(`{"by":["k%04d"],"count":1,"of":[{"count":1,"sum":%s,"min":%[2]s,"max":%[2]s}]}`, i, sum))
		if i < 2 {
			want += fmt.Sprintf("k%04d,1,1,%s,%[2]s,%[2]s\r\n", i, sum)
		}
	}
	m.set(func(m *mock) {
		m.totals = func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"groups":[%s]}`, strings.Join(groups, ","))
		}
	})
	const names = `(rows => rows.length + " " + rows[0].cells[0].textContent)(document.querySelector(".sums tbody").rows) === %q`
	computeTotals(tab)
	tab.UntilText("200 of 10,000 groups. The CSV has all.")
	if got := tab.Download("Download CSV", "stock-totals.csv"); !strings.HasPrefix(got, want) || strings.Count(got, "\r\n") != 10_001 {
		t.Errorf("downloaded %d lines, which begin with %.400q; want 10,001 with %q", strings.Count(got, "\r\n"), got, want)
	}
	tab.Click("Show more")
	tab.Until("more groups", fmt.Sprintf(names, "400 k0000"))
	tab.Click("Largest first")
	tab.Until("the largest group", fmt.Sprintf(names, "400 k9999"))
}

// A load balancer passes the requests to a node that knows neither totals nor filters.
func olderNode(t *testing.T, m *mock, tab *browser.Tab) {
	const message = "Filters and totals need feature level 18"
	answerQueries(t, m, tab, func(w http.ResponseWriter, _ api.IndexQuery) {
		w.WriteHeader(http.StatusBadRequest)
		answer(w, object{"type": problemTypeBase + "invalid_request", "where": "/where", "detail": "/where is unknown"})
	})
	m.set(func(m *mock) {
		m.totals = func(w http.ResponseWriter, _ *http.Request) {
			refuse(w, http.StatusNotFound, "no_route", "no such route")
		}
	})
	addFilter(tab)
	tab.Click("Run the query")
	tab.UntilText(message)
	computeTotals(tab)
	tab.UntilText("Compute the totals " + message)
}

func totalsByKeyboard(t *testing.T, m *mock, tab *browser.Tab) {
	asked := make(chan string, 2)
	m.set(func(m *mock) {
		m.totals = func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // a part of it differs from the expected one
			asked <- string(body)
			r.Body = io.NopCloser(strings.NewReader(string(body)))
			someTotals(w, r)
		}
	})
	press := func(keys, focus string) {
		t.Helper()
		tab.Do(chromedp.KeyEvent(keys))
		tab.Until("the focus on "+focus, fmt.Sprintf(`(document.activeElement.ariaLabel ?? document.activeElement.innerText) === %q`, focus))
	}
	tab.UntilText("12 records so far")
	browser.Eval[bool](tab, `document.querySelector(".query button").focus(), true`)
	press(kb.Tab+kb.Enter, "Totals")
	tab.UntilText("Compute the totals")
	press(kb.Tab+kb.Tab+kb.Tab+kb.Enter, "Filter 1 field")
	press(kb.Tab+kb.Tab+kb.Tab+kb.Tab, "Remove Filter 1")
	press(kb.Enter, "Add a filter")
	press(kb.Enter, "Filter 1 field")
	press("state"+kb.Enter, "Filter 1 value") // the browser asks for the missing value
	press("sold"+kb.Tab+kb.Tab+kb.Tab+kb.Enter, "Group by 1 field")
	press("in_stock"+kb.Enter, "Group by 1 field")
	tab.UntilText("The totals could be wrong")
	const want = `{"index":"stock","group_by":[{"field":"/in_stock","type":"number"}],"of":[],"on_misfits":"fail","equal":[],` +
		`"where":[{"field":"/state","type":"text","in":["sold"]}]}`
	if got := <-asked; got != want {
		t.Errorf("the node was asked for %s, want %s", got, want)
	}
	press(strings.Repeat(kb.Tab, 8), "Show the totals without misfits")
	tab.Do(chromedp.KeyEvent(kb.Enter))
	tab.UntilText("5 groups")
	press(kb.Tab, "Download CSV")
}
