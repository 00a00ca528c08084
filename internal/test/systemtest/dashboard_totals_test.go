package systemtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// This file has the cases of TestDashboardQuery for filters, columns, totals and downloads.

// add clicks a button that adds a row to the form, and sets controls.
func (p *queryPage) add(button string, pairs ...string) {
	p.Click(button)
	p.set(pairs...)
}

// showsTotals waits for the rows of totals, without their bars. A vertical line separates the cells.
func (p *queryPage) showsTotals(rows ...string) {
	p.t.Helper()
	const same = `[...document.querySelectorAll(".sums tbody tr")].map(
		row => [...row.querySelectorAll("td:not(.wide)")].map(cell => cell.textContent).join("|")).join("\n") === %q`
	p.Until(fmt.Sprintf("the totals %q", rows), fmt.Sprintf(same, strings.Join(rows, "\n")))
}

// showsBars waits for the bars. Each is where it begins and ends on the screen, in percent of its room, or "none".
func (p *queryPage) showsBars(bars ...string) {
	p.t.Helper()
	const same = `[...document.querySelectorAll(".sums .amount")].map(e => {
		const room = e.getBoundingClientRect(), bar = e.querySelector(".above, .below")?.getBoundingClientRect();
		return bar ? [bar.left, bar.right].map(x => Math.round(100 * (x - room.left) / room.width)).join("-") : "none";
	}).join() === %q`
	p.Until(fmt.Sprintf("the bars %q", bars), fmt.Sprintf(same, strings.Join(bars, ",")))
}

func (p *queryPage) downloads(name string, lines ...string) {
	p.t.Helper()
	if got, want := p.Download("Download CSV", name), strings.Join(lines, "\r\n")+"\r\n"; got != want {
		p.t.Errorf("%s is\n%q, want\n%q", name, got, want)
	}
}

// downloadsLike compares a download with the output of a command, and returns it.
func (p *queryPage) downloadsLike(name string, args ...string) string {
	p.t.Helper()
	got := p.Download("Download CSV", name)
	want, err := p.fleet.Command(p.t.Context(), p.fleet.Nodes, args...).Output()
	if err != nil || got != string(want) {
		p.t.Errorf("%s is\n%q, but the command line prints\n%q, %v", name, got, want, err)
	}
	return got
}

// Markup is in the values of groups, in minima and maxima, in columns, in the names of fields, and in the key of a misfit.
func (p *queryPage) totalsWithMarkup() {
	const image, script, note = imageMarkup, `<script>window.pwned=1</script>`, "/<u>note"
	record := func(carrier, text, price string) string {
		return fmt.Sprintf(`{"carrier":%q,"<u>note":%q,"price":%s}`, carrier, text, price)
	}
	p.create(map[string]string{
		"1":   record(image, script, `"120.00"`),
		"2":   record(image, image, `"-19.90"`),
		"3":   record(`=HYPERLINK("<u>")`, "&lt;u&gt;", "-5"),
		image: record(image, "<u>x</u>", `"<u>free"`),
	}, api.IndexField{Field: "/carrier"})
	p.open()
	p.add("Add a column", "Column 1 field", note)
	p.add("Add a filter", "Filter 1 field", "/price", "Filter 1 type", "decimal", "Filter 1 test", "is in a range", "Filter 1 before", "0")
	p.run()
	p.shows("2|"+image+"|"+image, `3|=HYPERLINK("<u>")|&lt;u&gt;`)
	misfit := "1 record might match, but has a field that does not fit its type: tagged/" + image
	p.UntilText("This result lacks misfits. " + misfit)
	p.staysText()
	p.downloads("tagged.csv", "key,/carrier,"+note, "tagged/2,"+image+","+image, `tagged/3,"'=HYPERLINK(""<u>"")","&lt;u&gt;"`)
	p.UntilText("The file lacks misfits. " + misfit)

	p.Click("Remove Filter 1")
	p.Click("Totals")
	p.add("Group by a field", "Group by 1 field", "/carrier")
	p.add("Total a field", "Total of 1 field", "/price", "Total of 1 type", "decimal")
	p.add("Total a field", "Total of 2 field", note, "Total of 2 type", "text")
	p.Click("Compute the totals")
	p.UntilText("The totals could be wrong, so they are not shown. " + misfit)
	p.showsTotals()
	p.staysText()

	p.Click("Show the totals without misfits")
	formula := `=HYPERLINK("<u>")|1|1|-5|-5|-5|1|&lt;u&gt;|&lt;u&gt;`
	p.showsTotals(image+"|2|2|100.1|-19.9|120|2|"+image+"|"+script, formula)
	p.UntilText("These totals lack misfits. " + misfit)
	p.UntilText("Maximum of " + note)
	p.staysText()
	p.downloads("tagged-totals.csv",
		"/carrier,count,count(/price),sum(/price),min(/price),max(/price),count(/<u>note),min(/<u>note),max(/<u>note)",
		image+",2,2,100.1,-19.9,120,2,"+image+","+script,
		`"'=HYPERLINK(""<u>"")",1,1,-5,-5,-5,1,"&lt;u&gt;","&lt;u&gt;"`)

	p.Click("tagged/" + image) // the correction of the misfit computes the totals again
	p.Click("Change…")
	setField(p.Tab, "dialog textarea", record(image, "<u>x</u>", "0.9"))
	p.Click("Save")
	p.showsTotals(image+"|3|3|101|-19.9|120|3|"+image+"|<u>x</u>", formula)
	p.staysText()
	if text := p.Text(); strings.Contains(text, "might match") {
		p.t.Errorf("the page still reports a misfit: %s", text)
	}
}

func (p *queryPage) sums() {
	const long = "12345678901234567890123456789"
	p.create(map[string]string{
		"a1": `{"month":1,"by":"a","n":0.1}`, "a2": `{"month":1,"by":"a","n":"0.2"}`, "b": `{"month":1,"by":"b","n":"-0.10"}`,
		"none": `{"month":1}`, "empty": `{"month":1,"by":"","n":0.1}`,
		"long1": `{"month":2,"n":` + long + `.01}`, "long2": `{"month":2,"n":1}`,
		"huge": `{"month":3,"by":"huge","n":4e400}`, "half": `{"month":3,"by":"half","n":2e400}`,
	}, api.IndexField{Field: "/month", Type: "number"}, api.IndexField{Field: "/n", Type: "decimal"})
	p.open()
	p.run("/month value", "1", "/n value", "0.20")
	p.shows("a2|1|0.2")
	p.set("/n value", "")
	p.Click("Totals")
	compute := func(pairs ...string) {
		p.set(pairs...)
		p.Click("Compute the totals")
	}
	compute()
	p.showsTotals("5")

	p.add("Total a field", "Total of 1 field", "n") // the slash is added, and the type is that of the index
	compute("/month value", "2")
	p.showsTotals("2|2|12345678901234567890123456790.01|1|" + long + ".01")

	p.add("Group by a field", "Group by 1 field", "/by")
	compute("/month value", "1")
	p.showsTotals("null|1|0|null|null|null", `""|1|1|0.1|0.1|0.1`, "a|2|2|0.3|0.1|0.2", "b|1|1|-0.1|-0.1|-0.1")
	p.showsBars("none", "25-50", "25-100", "0-25")
	p.downloads("sums-totals.csv", "/by,count,count(/n),sum(/n),min(/n),max(/n)",
		",1,0,,,", `"",1,1,0.1,0.1,0.1`, "a,2,2,0.3,0.1,0.2", "b,1,1,-0.1,-0.1,-0.1")
	p.Click("Largest first")
	p.showsBars("25-100", "25-50", "none", "0-25")
	p.set("Bars show", "1")
	p.showsBars("0-100", "0-50", "0-50", "0-50")

	compute("/month value", "3")
	zeros := strings.Repeat("0", 400)
	p.showsTotals("half|1|1"+strings.Repeat("|2"+zeros, 3), "huge|1|1"+strings.Repeat("|4"+zeros, 3))
	p.showsBars("0-50", "0-100")

	compute("Total of 1 field", "/N")
	p.UntilText("No matching record has a value in /N. Check its spelling")
	compute("Total of 1 field", "/~")
	p.UntilText("The field is not valid")
	p.Until("a mark on the field", `document.querySelector("[aria-invalid]")?.ariaLabel === "Total of 1 field"`)
	compute("Total of 1 field", "/n", "/month value", "4")
	p.UntilText("No record matches.")
}

func (p *queryPage) filters() {
	p.create(map[string]string{
		"a": `{"i":1,"state":"paid","n":9007199254740992,"gift":true}`,
		"b": `{"i":2,"state":"sent","n":9007199254740993,"gift":false}`,
		"c": `{"i":3,"state":"lost","n":5,"gift":null}`,
		"d": `{"i":4}`,
	}, api.IndexField{Field: "/i", Type: "number"})
	p.open()
	p.UntilText("4 records")
	p.add("Add a filter", "Filter 1 field", "/state", "Filter 1 value", "paid")
	p.run()
	p.shows("a|1")
	p.add("Add a filter", "Filter 2 field", "/state", "Filter 2 value", "sent")
	p.add("Add a filter", "Filter 3 field", "/state", "Filter 3 test", "is null")
	p.run()
	p.shows("a|1", "b|2", "d|4")

	p.add("Add a filter", "Filter 4 field", "/n", "Filter 4 value", "9007199254740993") // the type is that of the records
	p.add("Add a column", "Column 1 field", "/n")
	p.run()
	p.shows("b|2|9007199254740993")
	p.run("Filter 4 value", "many")
	p.UntilText("The value does not fit the field /n, whose type is number")
	p.Until("a mark on the value", `document.querySelector("[aria-invalid]")?.ariaLabel === "Filter 4 value"`)

	for i := 4; i > 1; i-- {
		p.Click(fmt.Sprint("Remove Filter ", i))
	}
	p.set("Filter 1 field", "/gift")
	p.Until("the tests of a boolean", `document.querySelector('[aria-label="Filter 1 test"]').value === "is true"`)
	p.run()
	p.shows("a|1|9007199254740992")
	p.run("Filter 1 test", "is absent")
	p.shows("d|4|null")
	p.run("Filter 1 test", "is present", "/i test", "is in a range", "/i from", "3")
	p.shows("c|3|5")
}

// The download is the same file as that of the command line.
func (p *queryPage) csv() {
	values := []string{
		`"=1+1"`, `"+49 30"`, `"-x"`, `"@a"`, `"＝1"`, `"\t1"`, `"\u0000=1"`, `" =1"`, `"a;=1"`, `"a\n \"@b\r\n-1"`, `"-1+1"`, `"-1\n"`,
		`"-19.90"`, `"-1.234,50"`, `-19.90`, `1.50E+2`, `123456789012345678901234567890`, `true`, `null`, `""`, `"null"`, `"a,\"b\""`,
		`{"a": [1.0, "x;=1"]}`, `[]`, `"caf\u00e9"`, `"\ud800"`, `"$& $1"`,
	}
	records := map[string]string{"a;=1": `{"x":1,"x":2}`, "\xff": "7"}
	for i, value := range values {
		records[fmt.Sprintf("%02d", i)] = `{"v":` + value + `}`
	}
	p.create(records, api.IndexField{Field: "/i", Optional: true})
	p.open()
	p.add("Add a column", "Column 1 field", "/v")
	p.run()
	p.UntilText("Key /i /v Size")
	got := p.downloadsLike("csv.csv", "query", "csv", "--column", "/i", "--column", "/v")
	for _, line := range []string{"csv/00,,'=1+1", "csv/12,,-19.90", "csv/14,,-19.90", "csv/16,,123456789012345678901234567890"} {
		if !slices.Contains(strings.Split(got, "\r\n"), line) {
			p.t.Errorf("the download lacks the line %q: %q", line, got)
		}
	}

	if _, err := p.c.Put(p.t.Context(), "csv/"+imageMarkup, []byte("no JSON")); err != nil {
		p.t.Fatal(err)
	}
	p.Click("Download CSV")
	p.UntilText("Nothing was saved. The value of csv/" + imageMarkup + " is no JSON")
	p.staysText()
}

// No row of the file begins with a minus and continues with text, as with the command line.
func (p *queryPage) negativeGroups() {
	p.create(map[string]string{"a": `{"n":"-5","s":"=x"}`, "b": `{"n":"-0.50","s":"-1"}`}, api.IndexField{Field: "/n"})
	p.open()
	p.Click("Totals")
	p.add("Group by a field", "Group by 1 field", "/n")
	p.add("Total a field", "Total of 1 field", "/s", "Total of 1 type", "text")
	p.Click("Compute the totals")
	p.showsTotals("-0.50|1|1|-1|-1", "-5|1|1|=x|=x")
	p.downloadsLike("minus-totals.csv", "totals", "--index", "minus", "--group-by", "/n", "--of", "/s:text", "--csv")

	p.set("Group by 1 type", "decimal")
	p.Click("Compute the totals")
	p.showsTotals("-5|1|1|=x|=x", "-0.5|1|1|-1|-1")
	p.downloads("minus-totals.csv", "count,/n,count(/s),min(/s),max(/s)", "1,-5,1,'=x,'=x", "1,-0.5,1,-1,-1")
	p.downloadsLike("minus-totals.csv", "totals", "--index", "minus", "--group-by", "/n:decimal", "--of", "/s:text", "--csv")
}

// The filtered records need more than one page of a download, because their values are large.
func (p *queryPage) exportOfPages() {
	records, lines := map[string]string{}, []string{"key,/n"}
	for i := range 18 {
		records[fmt.Sprint(i)] = fmt.Sprintf(`{"n":%d,"even":%t,"s":%q}`, i, i%2 == 0, strings.Repeat("x", 1_000_000))
		if i%2 == 0 {
			lines = append(lines, fmt.Sprintf("export/%d,%[1]d", i))
		}
	}
	p.create(records, api.IndexField{Field: "/n", Type: "number"})
	p.open()
	p.add("Add a filter", "Filter 1 field", "/even", "Filter 1 type", "boolean")
	p.Until("the tests of a boolean", `document.querySelector('[aria-label="Filter 1 test"]').value === "is true"`)
	p.run()
	p.UntilText("export/0 0 1.0 MB export/2")
	p.UntilText("records so far")
	p.downloads("export.csv", lines...)
}

// TestDashboardBeforeTotals opens the dashboard of today's build while a node of the last release keeps the feature level down.
func TestDashboardBeforeTotals(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDashboardBeforeTotals, fleet.Secured)
}

func testDashboardBeforeTotals(t *testing.T) {
	f := fleet.New(t, 3)
	f.Use(fleet.BuildOf(t, release.Latest), 0)
	c := f.StartAll()
	f.Eventually("indexes", func() bool {
		_, err := c.Indexes(t.Context())
		return err == nil
	})
	_, token := fleet.Credentials()
	p := &queryPage{t: t, c: c, browser: browser.New(t), node: f.Nodes[1], token: token, name: "old"}
	p.create(map[string]string{"a": `{"n":1,"s":"x"}`}, api.IndexField{Field: "/n", Type: "number"})
	p.open()
	p.add("Add a column", "Column 1 field", "/s")
	p.run()
	p.shows("a|1|x")
	p.downloads("old.csv", "key,/n,/s", "old/a,1,x")

	const message = "Filters and totals need feature level 18, and the cluster has not reached it."
	p.add("Add a filter", "Filter 1 field", "/s", "Filter 1 value", "x")
	p.run()
	p.UntilText(message)
	p.Click("Remove Filter 1")
	p.Click("Totals")
	p.Click("Compute the totals")
	p.UntilText("Compute the totals " + message)
}
