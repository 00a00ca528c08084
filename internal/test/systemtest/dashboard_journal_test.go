package systemtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestDashboardJournal reads the journals of a real node in a real browser.
func TestDashboardJournal(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDashboardJournal, fleet.Secured)
}

func testDashboardJournal(t *testing.T) {
	f := fleet.New(t, 1)
	c := f.StartAll()
	f.Eventually("journals", func() bool {
		_, err := c.Transact(t.Context(), client.NewTxn().Append("ready/{1}", nil))
		return err == nil
	})
	b := browser.New(t)
	for _, use := range []struct {
		name string
		run  func(*journalPage)
	}{
		{"paging", (*journalPage).paging},
		{"trimmed", (*journalPage).trimmed},
		{"values", (*journalPage).values},
		{"large values", (*journalPage).largeValues},
		{"editing", (*journalPage).editing},
		{"other keys", (*journalPage).otherKeys},
		{"a token that only reads", (*journalPage).reader},
	} {
		t.Run(use.name, func(t *testing.T) {
			_, token := fleet.Credentials()
			key := "ledger/{" + strings.ReplaceAll(use.name, " ", "-") + "}"
			use.run(&journalPage{t: t, c: c, browser: b, node: f.Nodes[0], token: token, key: key})
		})
	}
}

// journalPage is a journal, and a tab that shows it.
type journalPage struct {
	*browser.Tab
	t       *testing.T
	c       *client.Client
	browser *browser.Browser
	node    *fleet.Node
	token   string
	key     string
}

func (p *journalPage) open(query string) {
	p.Tab = p.browser.Open(p.t, pageURLAs(p.node, p.token, "keys?"+query), browser.Look{Width: 1400, Height: 900})
}

func (p *journalPage) commit(txn *client.Txn) {
	p.t.Helper()
	if _, err := p.c.Transact(p.t.Context(), txn); err != nil {
		p.t.Fatal(err)
	}
}

func (p *journalPage) append(values ...string) {
	for _, value := range values {
		p.commit(client.NewTxn().Append(p.key, []byte(value)))
	}
}

// pay appends the entries with these numbers.
func (p *journalPage) pay(first, last int) {
	for n := first; n <= last; n++ {
		p.append(fmt.Sprintf(`{"paid":%d}`, 10*n))
	}
}

// rows returns the table with its heading and without the sizes. A bar separates the cells.
func (p *journalPage) rows() []string {
	return browser.Eval[[]string](p.Tab, `[...document.querySelectorAll(".entries tr")].map(
		row => [...row.cells].slice(0, Math.max(1, row.cells.length - 1)).map(cell => cell.textContent).join("|"))`)
}

// shows waits for the entries of pay from top down to bottom, and checks which buttons for paging are disabled.
func (p *journalPage) shows(top, bottom int, disabled string) {
	p.t.Helper()
	p.UntilText(fmt.Sprintf("Entries %d to %d, newest first.", top, bottom))
	want := []string{"Entry|paid"}
	for n := top; n >= bottom; n-- {
		want = append(want, fmt.Sprintf("%d|%d", n, 10*n))
	}
	if got := p.rows(); !slices.Equal(got, want) {
		p.t.Errorf("got the rows %q, want %q", got, want)
	}
	if got := p.texts(".pager :disabled"); got != disabled {
		p.t.Errorf("at entry %d the buttons %q are disabled, want %q", top, got, disabled)
	}
}

func (p *journalPage) texts(selector string) string {
	return browser.Eval[string](p.Tab, fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.textContent).join(", ")`, selector))
}

func (p *journalPage) paging() {
	p.pay(1, 60)
	p.open("key=" + p.key)
	p.Click("Show the journal")
	p.shows(60, 36, "Newer")
	p.pay(61, 62) // these do not shift the pages
	for _, step := range []struct {
		click       string
		top, bottom int
		disabled    string
	}{
		{"Older", 35, 11, ""}, {"Older", 10, 1, "Older, Oldest"}, {"Newer", 35, 11, ""}, {"Newer", 60, 36, ""}, {"Newer", 62, 61, "Newer"},
		{"Oldest", 25, 1, "Older, Oldest"}, {"Newest", 62, 38, "Newer"},
	} {
		p.Click(step.click)
		p.shows(step.top, step.bottom, step.disabled)
	}
	p.pay(63, 63)
	p.Click("Newest")
	p.shows(63, 39, "Newer")
}

func (p *journalPage) trimmed() {
	p.pay(1, 40)
	p.commit(client.NewTxn().DeleteFirst(client.Range{Prefix: p.key + "/"}, 10))
	p.open("prefix=" + p.key + "/&upto=5")
	p.UntilText("There are no entries here. Those before 11 were trimmed or have expired.")
	p.Click("Newest")
	p.shows(40, 16, "Newer")
	p.Click("Older")
	p.shows(15, 11, "Older, Oldest")
	p.commit(client.NewTxn(client.Managed()).Delete(client.EntryKey(p.key, 39)).Delete(client.EntryKey(p.key, 38)).Delete(p.key))
	p.Click("Newest")
	p.UntilText("Entries 39 to 38 are missing.")
}

func (p *journalPage) values() {
	const markup = `<img src=x onerror=window.pwned=1>`
	p.append(`{"n":12345678901234567890,"text":"caf\u00e9\u202e"}`, `{"text":"`+markup+`", "`+markup+`":{"a":[1, 2],"b":"},"}}`,
		markup, "\xff\x00a", "", "{}", `{"n":1,"n":2}`, `[1,2]`, "\n"+strings.Repeat("x", 300))
	p.open("prefix=" + p.key + "/")
	p.UntilText("Entries 9 to 1")
	want := []string{
		"Entry|text|" + markup + "|n", `9|\u{a}` + strings.Repeat("x", 199) + "…", "8|[1,2]", `7|{"n":1,"n":2}`, "6|{}", "5|", `4|\xff\x00a`,
		"3|" + markup, "2|" + markup + `|{"a":[1,2],"b":"},"}|`, `1|café\u{202e}||12345678901234567890`,
	}
	if got := p.rows(); !slices.Equal(got, want) {
		p.t.Errorf("got the rows\n%q, want\n%q", got, want)
	}
	if browser.Eval[bool](p.Tab, `"pwned" in window || !!document.querySelector("main img")`) {
		p.t.Error("the page took an entry for HTML")
	}
}

// The node's answer has room for only a few of these entries. Paging must skip none.
func (p *journalPage) largeValues() {
	const count = 12
	for n := range count {
		p.append(strings.Repeat([]string{"x", "\xff"}[n%2], 1<<20))
	}
	p.open("prefix=" + p.key + "/")
	for next := count; next > 0; {
		if next < count {
			p.Click("Older")
		}
		p.UntilText(fmt.Sprintf("Entries %d to", next))
		rows := p.rows()[1:]
		for _, row := range rows {
			if want := fmt.Sprintf("%d|%s…", next, strings.Repeat([]string{`\xff`, "x"}[next%2], 200)); row != want || len(rows) == count {
				p.t.Fatalf("a page of %d rows has %.50q, want %.50q", len(rows), row, want)
			}
			next--
		}
	}
}

func (p *journalPage) editing() {
	p.pay(1, 30)
	p.open("prefix=" + p.key + "/")
	p.Click("Older")
	p.Click("4")
	p.UntilText("can stop the journal’s consumers")
	p.shows(5, 1, "Older, Oldest")
	if got := p.texts(".btn.main"); got != "Show in the journal" {
		p.t.Errorf("the main button is %q", got)
	}
	p.Click("Change…")
	setField(p.Tab, "dialog textarea", `{"paid":"corrected"}`)
	p.Click("Save")
	p.Until("the change in the table", `document.querySelector(".entries .sel")?.textContent.includes("corrected")`)
}

func (p *journalPage) otherKeys() {
	p.pay(1, 2)
	p.commit(client.NewTxn().Put(p.key+"/0note", nil).Put(p.key+"/1700000000000000000", nil).Append(p.key+"/2026", nil))
	p.open("prefix=" + p.key + "/")
	p.shows(2, 1, "Newer, Older, Oldest")
	p.Click("Show as keys")
	p.Click("0note")
	p.UntilText("Change…")
	if got := p.texts(".btn.main, .form"); got != "Show as a journal, Change…" {
		p.t.Errorf("beside an ordinary key the page offers %q", got)
	}
}

// The token may read the entries, but not even the counter.
func (p *journalPage) reader() {
	p.pay(1, 3)
	auditor, err := p.c.CreateToken(p.t.Context(), api.TokenRequest{Name: "auditor", Read: []string{p.key + "/"}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.token, p.browser = auditor.Token, browser.New(p.t) // the other browser has kept the operator's token
	p.open("prefix=" + p.key + "/")
	p.shows(3, 1, "Newer, Older, Oldest")
	p.Click("2")
	p.UntilText("This token lacks the permission to write")
	if got := p.texts(".value .row .btn"); got != "Show in the journal, Watch it" {
		p.t.Errorf("the page offers %q", got)
	}
}
