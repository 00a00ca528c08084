package systemtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestDashboardQuery queries the indexes of real nodes in a real browser.
func TestDashboardQuery(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDashboardQuery, fleet.Secured)
}

func testDashboardQuery(t *testing.T) {
	f := fleet.New(t, 3)
	c := f.StartAll()
	f.Eventually("indexes", func() bool {
		_, err := c.Indexes(t.Context())
		return err == nil
	})
	b := browser.New(t)
	for name, use := range map[string]func(*queryPage){
		"markup":  (*queryPage).markup,
		"numbers": (*queryPage).numbers,
		"tests":   (*queryPage).tests,
		"misfits": (*queryPage).misfits,
		"pages":   (*queryPage).pages,
		"large":   (*queryPage).largeValues,
		"editing": (*queryPage).editing,
		"tokens":  (*queryPage).tokens,
		"filters": (*queryPage).filters,
		"csv":     (*queryPage).csv,
		"export":  (*queryPage).exportOfPages,
		"tagged":  (*queryPage).totalsWithMarkup,
		"minus":   (*queryPage).negativeGroups,
		"sums":    (*queryPage).sums,
	} {
		t.Run(name, func(t *testing.T) {
			_, token := fleet.Credentials()
			use(&queryPage{t: t, fleet: f, c: c, browser: b, node: f.Nodes[0], token: token, name: name})
		})
	}
}

// queryPage is an index, and a tab that shows it. The prefix of the index is its name and a slash.
type queryPage struct {
	*browser.Tab
	t       *testing.T
	fleet   *fleet.Fleet
	c       *client.Client
	browser *browser.Browser
	node    *fleet.Node
	token   string
	name    string
}

// create stores records by the rest of their keys, and then creates the index.
func (p *queryPage) create(records map[string]string, fields ...api.IndexField) {
	p.t.Helper()
	for key, value := range records {
		if _, err := p.c.Put(p.t.Context(), p.name+"/"+key, []byte(value)); err != nil {
			p.t.Fatal(err)
		}
	}
	if err := p.c.CreateIndex(p.t.Context(), api.Index{Name: p.name, Prefix: p.name + "/", Fields: fields}); err != nil {
		p.t.Fatal(err)
	}
}

func (p *queryPage) open() {
	p.Tab = p.browser.Open(p.t, pageURLAs(p.node, p.token, "indexes"), browser.Look{Width: 1400, Height: 900})
	p.Click(p.name)
}

// set sets controls. Its arguments are pairs of a label and a value.
func (p *queryPage) set(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		setField(p.Tab, fmt.Sprintf("[aria-label=%q]", pairs[i]), pairs[i+1])
	}
}

// run sets controls, and runs the query.
func (p *queryPage) run(pairs ...string) {
	p.set(pairs...)
	p.Click("Run the query")
}

// shows waits for the rows of a result, without the prefix and the sizes. A bar separates the cells.
func (p *queryPage) shows(rows ...string) {
	p.t.Helper()
	const same = `[...document.querySelectorAll(".entries tbody tr")].map(
		row => [...row.cells].slice(0, -1).map(cell => cell.textContent).join("|").slice(%d)).join("\n") === %q`
	p.Until(fmt.Sprintf("the rows %q", rows), fmt.Sprintf(same, len(p.name)+1, strings.Join(rows, "\n")))
}

const imageMarkup = `<img src=x onerror=window.pwned=1>`

func (p *queryPage) staysText() {
	p.t.Helper()
	if browser.Eval[bool](p.Tab, `"pwned" in window || !!document.querySelector("main :is(img, script, u), form b, .foot b")`) {
		p.t.Errorf("the page took text for HTML: %s", p.Text())
	}
}

// The key, the value, the field's name and the error that repeats it are all HTML.
func (p *queryPage) markup() {
	const markup = imageMarkup
	const text, number = "/" + markup, "/<b>n"
	records := map[string]string{markup: fmt.Sprintf(`{%q:%[1]q,"<b>n":1}`, markup), "plain": markup}
	p.create(records, api.IndexField{Field: text}, api.IndexField{Field: number, Type: "number"})
	p.open()
	p.shows(markup+"|"+markup+"|1", "plain|"+markup) // a misfit sorts last
	p.staysText()
	p.run(text+" value", markup)
	p.shows(markup + "|" + markup + "|1")
	p.Click("markup/" + markup)
	p.UntilText(fmt.Sprintf(`%q: %[1]q,`, markup))
	p.staysText()
	p.run(number+" value", `1],"reverse":[`+markup)
	p.UntilText("The value does not fit the field /<b>n, whose type is number")
	p.Until("a mark on the field", fmt.Sprintf(`document.querySelector("[aria-invalid]")?.ariaLabel === %q`, number+" value"))
	p.staysText()
}

// As JavaScript numbers, the three long ones are equal.
func (p *queryPage) numbers() {
	const digits = "12345678901234567890123456789"
	records := map[string]string{"short": `{"a/b":[0,{"n":1.50e2}]}`}
	for _, last := range []string{"0", "1", "2"} {
		records[last] = `{"a/b": [0, {"n": ` + digits + last + `}]}`
	}
	const field = "/a~1b/1/n"
	p.create(records, api.IndexField{Field: field, Type: "number"})
	p.open()
	p.run(field+" value", " "+digits+"1")
	p.shows("1|" + digits + "1")
	p.Click("Reverse")
	p.run(field+" test", "is in a range", field+" from", "150", field+" before", digits+"2")
	p.shows("1|"+digits+"1", "0|"+digits+"0", "short|1.50e2")
}

func (p *queryPage) tests() {
	p.create(map[string]string{
		"absent": `{}`,
		"empty":  `{"s":""}`,
		"word":   `{"s":"null"}`,
		"open":   `{"s":"caf\u00e9 ","paid":false}`,
		"early":  `{"s":"café ","paid":true,"at":"2027-01-01T00:30:00+01:00"}`,
		"late":   `{"s":"café ","paid":true,"at":"2027-01-01T00:00:00Z"}`,
	}, api.IndexField{Field: "/s"}, api.IndexField{Field: "/paid", Type: "boolean"}, api.IndexField{Field: "/at", Type: "time"})
	p.open()
	p.run("/s value", "null")
	p.shows("word|null|null|null")
	p.run("/s test", "is null")
	p.shows("absent|null|null|null")
	p.run("/s test", "is empty")
	p.shows(`empty|""|null|null`)
	p.run("/s test", "", "/s value", "café ", "/paid test", "is false")
	p.shows("open|café |false|null")
	p.run("/paid test", "is true", "/at test", "is in a range", "/at before", "2027-01-01T00:00:00Z")
	p.shows("early|café |true|2027-01-01T00:30:00+01:00")
	p.run("/s value", "") // the later fields no longer count
	p.UntilText("6 records")
}

func (p *queryPage) misfits() {
	records := map[string]string{"fits": `{"n":7}`, "quoted": `{"n":"7"}`, "twice": `{"n":1,"n":2}`, "\xff": "\xfe\x00"}
	p.create(records, api.IndexField{Field: "/n", Type: "number"})
	p.open()
	p.UntilText("4 records")
	p.Click("3")
	p.shows(`quoted|"7"`, `twice|{"n":1,"n":2}`, `\xff|\xfe\x00`)
	p.Click(`misfits/\xff`)
	p.UntilText("These bytes are not text.")
}

func (p *queryPage) pages() {
	const seller = "seller7"
	records, rows := map[string]string{"other": `{"s":"x"}`}, []string{}
	for i := range 110 {
		records[fmt.Sprintf("%03d", i)] = `{"s":"` + seller + `"}`
		rows = append(rows, fmt.Sprintf("%03d|%s", i, seller))
	}
	p.create(records, api.IndexField{Field: "/s"})
	p.open()
	p.UntilText("50 records so far")
	p.run("/s value", seller)
	p.shows(rows[:50]...)
	p.Click("Show more")
	p.shows(rows[:100]...)
	p.Click("pages/099")
	p.UntilText("Indented for reading.")
	kept := browser.Eval[string](p.Tab, `JSON.stringify([history.state, { ...localStorage }, { ...sessionStorage }, document.cookie,
		navigation.entries().map(e => e.url), performance.getEntries().map(e => e.name), [...document.links].map(a => a.href)])`)
	if strings.Contains(kept, seller) || strings.Contains(kept, "cursor") || !strings.Contains(kept, "/v1/indexes/pages/query") {
		p.t.Errorf("want the query's path, but neither its value nor its cursor, in the browser's addresses and storage: %s", kept)
	}
	p.Click("Show more")
	p.shows(rows...)

	p.run()
	p.shows(rows[:50]...)
	if err := p.c.DropIndex(p.t.Context(), p.name); err != nil {
		p.t.Fatal(err)
	}
	p.UntilText("There is no index pages.")
}

// The node's answer has room for only a few of these records.
func (p *queryPage) largeValues() {
	const count = 9
	records, rows := map[string]string{}, []string{}
	for i := range count {
		records[fmt.Sprint(i)] = fmt.Sprintf(`{"s":"%s","n":%d}`, strings.Repeat(`x\"`, (1<<20-14)/3), i)
		rows = append(rows, fmt.Sprintf("%d|%[1]d|%s…", i, strings.Repeat(`x"`, 100)))
	}
	p.create(records, api.IndexField{Field: "/n", Type: "number"}, api.IndexField{Field: "/s"})
	p.open()
	p.UntilText("records so far")
	p.Until("the last page", `(() => { const foot = document.querySelector(".foot");
		if (foot.innerText.includes("so far")) foot.querySelector("button").click();
		return !foot.querySelector("button"); })()`)
	p.shows(rows...)
}

func (p *queryPage) editing() {
	p.create(map[string]string{"a": `{"n":1}`, "b": `{"n":2}`}, api.IndexField{Field: "/n", Type: "number"})
	p.open()
	p.Click("editing/a")
	p.Click("Change…")
	setField(p.Tab, "dialog textarea", `{"n":3}`)
	p.Click("Save")
	p.shows("b|2", "a|3")
	p.Click("Delete…")
	p.Click("Delete")
	p.shows("b|2")
	p.Until("the record to close", `!document.querySelector(".value")`)
}

func (p *queryPage) tokens() {
	field := api.IndexField{Field: "/s"}
	p.create(map[string]string{"\xff1": `{"s":"x"}`}, field)
	for name, prefix := range map[string]string{"binary": "tokens/\xff", "wages": "wages/"} {
		if err := p.c.CreateIndex(p.t.Context(), api.Index{Name: name, Prefix: prefix, Fields: []api.IndexField{field}}); err != nil {
			p.t.Fatal(err)
		}
	}
	openAs := func(request api.TokenRequest) {
		created, err := p.c.CreateToken(p.t.Context(), request)
		if err != nil {
			p.t.Fatal(err)
		}
		p.token, p.browser = created.Token, browser.New(p.t) // a browser keeps its first token
		p.open()
	}
	openAs(api.TokenRequest{Name: "watcher", Monitor: true})
	p.UntilText("This token can’t query the index.")

	openAs(api.TokenRequest{Name: "reader", Read: []string{"tokens/"}})
	p.Click("All indexes")
	p.UntilText("that this token may see")
	if strings.Contains(p.Text(), "wages") {
		p.t.Errorf("the token sees an index of other keys: %s", p.Text())
	}
	p.Click("binary")
	p.shows(`\xff1|x`)
	p.Click(`tokens/\xff1`)
	p.UntilText("This token lacks the permission to write")
}
