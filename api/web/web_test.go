package web_test

import (
	"cmp"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var picturesFlag = flag.String("pictures", "", "directory that keeps the screenshots; default: a temporary one")

func pictures(t *testing.T) string {
	t.Helper()
	if *picturesFlag == "" {
		return t.TempDir()
	}
	if err := os.MkdirAll(*picturesFlag, 0o755); err != nil {
		t.Fatal(err)
	}
	return *picturesFlag
}

// visit is a page to look at.
type visit struct {
	name, scene, page string
	until             string // text that shows that the page is complete
	click             []string
	keys              string
}

var visits = []visit{
	{"now-ok", "ok", "now", "All is well.", nil, ""}, {"now-three", "three", "now", "All is well.", nil, ""}, {"now-trouble", "trouble", "now", "n3 is down.", nil, ""},
	{"now-outage", "outage", "now", "unavailable", nil, ""}, {"now-hundred", "big", "now", "n47 is slow", nil, ""},
	{"now-guest", "guest", "now", "lacks the permission", nil, ""}, {"now-groups", "groups", "now", "Max. lag", nil, ""},
	{"ring", "trouble", "ring?key=stock/sku-8841", "moving to n6", nil, ""}, {"ring-ok", "three", "ring?node=n2", "nothing moves", nil, ""}, {"ring-hundred", "big", "ring?node=n47", "nothing moves", nil, ""},
	{"ring-joining", "joining", "ring", "moving to n7", nil, ""},
	{"plan", "ok", `ring?plan=[{"do":"add","name":"n7","zone":"b"}]`, "Adding n7", nil, ""}, {"remove", "ok", `ring?plan=[{"do":"remove","name":"n3"}]`, "Removing n3", []string{"Remove n3…"}, ""},
	{"hot", "ok", "hot", "all requests", nil, ""}, {"hot-hundred", "big", "hot", "wait for each other", nil, ""},
	{"keys", "ok", "keys?prefix=stock/&key=stock/sku-8841", "Winter boots", nil, ""}, {"keys-none", "ok", "keys?prefix=stok/", "No key begins with", nil, ""},
	{"keys-denied", "guest", "keys?prefix=acct/", "can’t read keys under acct/", nil, ""}, {"delete", "ok", "keys?prefix=stock/&key=stock/sku-8841", "Winter boots", []string{"Delete…"}, ""},
	{"change", "ok", "keys?prefix=stock/&key=stock/sku-8841", "Winter boots", []string{"Change…"}, ""},
	{"hash", "ok", "keys?prefix=user:&key=user:7", "Hash with 4 fields", nil, ""},
	{"journal", "ok", "keys?prefix=ledger/{7}/", "Entries 60 to", nil, ""},
	{"journal-entry", "ok", "keys?prefix=ledger/{7}/&key=ledger/{7}/0000000000000000059", "Show in the journal", nil, ""},
	{"watch", "ok", "watch?prefix=order/", "0c81r5k2", nil, ""}, {"watch-none", "ok", "watch?prefix=none/", "No change under none/ yet", nil, ""},
	{"indexes", "indexes", "indexes", "1,000+", nil, ""},
	{"indexes-none", "ok", "indexes", "There are no indexes.", nil, ""},
	{"indexes-now", "indexes", "now", "has stalled on n3", nil, ""},
	{"query", "indexes", "indexes?index=stock", "records so far", nil, ""},
	{"query-record", "indexes", "indexes?index=stock&key=stock/sku-8841", "Indented for reading", nil, ""},
	{"query-range", "indexes", "indexes?index=stock", "records so far", nil, ""},
	{"query-filter", "indexes", "indexes?index=stock", "records so far", nil, ""},
	{"query-totals", "indexes", "indexes?index=stock", "records so far", nil, ""},
	{"query-misfits", "indexes", "indexes?index=stock", "records so far", nil, ""},
	{"query-long", "indexes", "indexes?index=" + longIndexName(0), "records so far", nil, ""},
	{"misfits", "indexes", "indexes?index=stock&misfits=1", "records so far", nil, ""},
	{"shortcuts", "ok", "now", "All is well.", nil, "?"},
}

var looks = []struct {
	name   string
	look   browser.Look
	seldom bool // only with -pictures, to save time
}{
	{"wide", browser.Look{Width: 1400, Height: 1000}, false}, {"dark", browser.Look{Width: 1400, Height: 1000, Dark: true}, true},
	{"laptop", browser.Look{Width: 1200, Height: 900}, false}, {"tablet", browser.Look{Width: 800, Height: 1200}, true},
	{"middle", browser.Look{Width: 1000, Height: 1400}, true}, {"phone", browser.Look{Width: 400, Height: 900}, false},
	{"phone-whole", browser.Look{Width: 400, Height: 2400}, true},
}

// TestLooks opens every view in several states, sizes and colours, takes pictures, and checks that everything fits.
func TestLooks(t *testing.T) {
	tier.Search(t)
	dir, b := pictures(t), browser.New(t)
	for _, v := range visits {
		t.Run(v.name, func(t *testing.T) {
			m, url := start(t, v.scene)
			if strings.HasPrefix(v.name, "journal") {
				ledger(m.keys)
			}
			tab := b.Open(t, url+"/ui/#"+v.page, looks[0].look)
			if strings.HasPrefix(v.name, "watch") {
				tab.UntilText("Connected.")
			}
			if v.name == "watch" {
				orders(m.keys)
			}
			tab.UntilText(v.until)
			fillInQuery(tab, v.name)
			for _, name := range v.click {
				tab.Click(name)
				tab.Until("a dialog with the focus", `document.querySelector("dialog[open]")?.contains(document.activeElement)`)
			}
			if v.keys != "" {
				tab.Do(chromedp.KeyEvent(v.keys))
				tab.Until("a dialog", `document.querySelector("dialog[open]")`)
			}
			for _, l := range looks {
				if l.seldom && *picturesFlag == "" {
					continue
				}
				tab.Become(l.look)
				tab.Until("the new size", fmt.Sprintf("innerWidth === %d && new Promise(done => setTimeout(() => requestAnimationFrame(() => done(true))))", l.look.Width))
				tab.Screenshot(dir, l.name+"-"+v.name)
				for _, fault := range browser.Eval[[]string](tab, faults) {
					t.Errorf("%s: %s", l.name, fault)
				}
			}
		})
	}
}

// start serves a scene, and returns its address.
func start(t testing.TB, name string) (*mock, string) {
	t.Helper()
	m := &mock{scene: scenes()[name](), keys: newKeys()}
	s := httptest.NewServer(m)
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return m, s.URL
}

// orders makes some changes, one of them by a transaction.
func orders(k *mockKeys) {
	k.emit("put", object{"key": "order/{77130}/head", "value": `{"state":"paid","total":7780}`, "version": 4})
	k.emit("put", object{"key": "order/open", "value": "412", "version": 90232})
	k.emit("expire", object{"key": "order/{76990}/offer", "version": 8})
	k.emit("put", object{"key": "order/{77131}/head", "value": `{"state":"paid","total":12980}`, "version": 3, "txn": "0c81r5k2d4f6h8j0m1"})
	k.emit("delete", object{"key": "order/{77131}/hold", "version": 2, "txn": "0c81r5k2d4f6h8j0m1"})
	k.emit("put", object{"key": "order/open", "value": "411", "version": 90233, "txn": "0c81r5k2d4f6h8j0m1"})
}

// ledger makes a trimmed journal. Some of its entries are no JSON objects, and one is missing.
func ledger(k *mockKeys) {
	others := map[int]string{57: markup, 55: "\xff\xd8\xff\xe0\x00\x10JFIF", 54: strings.Repeat("long ", 200_000)}
	for n := 31; n <= 60; n++ {
		payment := fmt.Sprintf(`{"order":%d,"note":"Winter boots","paid":%d,"balance":%d,"at":"2026-12-20T13:%02d:02.120Z"}`, 77100+n, 7*n, 30000-n*n*4, n-1)
		if n != 52 {
			k.set(fmt.Sprintf("ledger/{7}/%019d", n), cmp.Or(others[n], payment))
		}
	}
}

// faults is a script that returns what does not fit on a page: a page that scrolls sideways, text that is cut off although nothing says so, and
// controls or texts that lie over each other.
const faults = `(() => {
	const out = [], root = document.documentElement, say = e => (e.innerText || e.textContent || e.ariaLabel || e.tagName).trim().slice(0, 40);
	if (root.scrollWidth > root.clientWidth) out.push("the page scrolls sideways: " + root.scrollWidth + " of " + root.clientWidth);
	const scope = document.querySelector("dialog[open]") || document.body, seen = [];
	const scrolls = e => { for (; e; e = e.parentElement) { const o = getComputedStyle(e); if (/auto|scroll|hidden/.test(o.overflowX) && e !== document.body) return true; } return false; };
	for (const e of scope.querySelectorAll("h1, h2, h3, p, b, a, button, input, label, dt, dd, th, td, li, span, text, summary, select, textarea")) {
		const box = e.getBoundingClientRect();
		if (!box.width || !box.height || e.closest(".unseen, caption, .skip, noscript, details:not([open]) > :not(summary)") || getComputedStyle(e).visibility === "hidden") continue;
		if ((box.left < -1 || box.right > root.clientWidth + 1) && !scrolls(e)) out.push("beyond the edge: " + say(e));
		if (e.scrollWidth > e.clientWidth + 1 && getComputedStyle(e).overflowX === "hidden" && getComputedStyle(e).textOverflow !== "ellipsis") out.push("cut off: " + say(e));
		const leaf = [...e.childNodes].some(n => n.nodeType === 3 && n.data.trim()) || e.matches("input, select, textarea");
		if (leaf && !e.closest(".tabs") && !scrolls(e)) seen.push([e, e.matches("input, select, textarea") ? [box] : [...textBoxes(e)]]);
	}
	function* textBoxes(e) { const r = document.createRange(); for (const n of e.childNodes) if (n.nodeType === 3 && n.data.trim()) { r.selectNodeContents(n); yield* r.getClientRects(); } }
	for (let i = 0; i < seen.length; i++) for (let k = i + 1; k < seen.length; k++) {
		const [a, as] = seen[i], [b, bs] = seen[k];
		if (a.contains(b) || b.contains(a)) continue;
		if (as.some(p => bs.some(q => Math.min(p.right, q.right) - Math.max(p.left, q.left) > 2 && Math.min(p.bottom, q.bottom) - Math.max(p.top, q.top) > 5))) out.push("over each other: " + say(a) + " | " + say(b));
	}
	const columns = row => [...row.cells].reduce((n, c) => n + (c.checkVisibility() ? c.colSpan : 0), 0);
	for (const head of scope.querySelectorAll(".matrix thead tr")) for (const row of head.closest("table").rows) {
		if (columns(head) && columns(row) !== columns(head)) out.push("not the columns of its heading: " + say(row));
	}
	return out.slice(0, 10);
})()`

var (
	serveFlag = flag.String("serve", "", "address on which TestServe serves the dashboard")
	sceneFlag = flag.String("scene", "ok", "state of the invented cluster that TestServe shows: ok, three, trouble, outage, big, joining, guest, groups or indexes")
)

// TestServe serves the dashboard with an invented cluster until it is interrupted, for work on the page.
func TestServe(t *testing.T) {
	if *serveFlag == "" {
		t.Skip("for work on the dashboard: give -serve an address")
	}
	t.Fatal(http.ListenAndServe(*serveFlag, &mock{scene: scenes()[*sceneFlag](), keys: newKeys()}))
}
