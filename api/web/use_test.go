package web_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestUse does what people do on the page.
func TestUse(t *testing.T) {
	tier.Search(t)
	b := browser.New(t)
	for _, c := range []struct {
		name, scene, page string
		use               func(t *testing.T, m *mock, tab *browser.Tab)
	}{
		{"change a key that has changed", "ok", "keys?prefix=stock/&key=stock/low", changeConflict},
		{"delete a key", "ok", "keys?prefix=stock/&key=stock/low", deleteKey},
		{"create a key", "ok", "keys?prefix=stock/", createKey},
		{"a change keeps line ends", "ok", "keys", keepsLineEnds},
		{"set and remove a TTL", "ok", "keys?prefix=stock/", setTTL},
		{"change a key behind a proxy that compresses", "ok", "keys", behindProxy},
		{"errors of a gateway", "ok", "keys?prefix=stock/&key=stock/low", gatewayErrors},
		{"collections of the Redis port", "ok", "keys", collections},
		{"a text that has become a hash", "ok", "keys?key=stock/low", becomesHash},
		{"keys fold at both delimiters", "ok", "now", folding},
		{"advice for keys that only add changes", "ok", "now", hotAdvice},
		{"totals", "ok", "now", totals},
		{"consumer groups", "groups", "now", consumerGroups},
		{"protected keys", "ok", "keys", protectedKeys},
		{"the list of indexes", "indexes", "indexes", listOfIndexes},
		{"no indexes", "ok", "indexes", noIndexes},
		{"health warns of indexes", "indexes", "now", indexWarnings},
		{"a query follows empty pages", "indexes", "indexes?index=stock", emptyPages},
		{"a query that is answered late", "indexes", "indexes?index=stock", lateAnswer},
		{"a query that fails", "indexes", "indexes?index=stock", failedQuery},
		{"a repeated name hides no field", "indexes", "indexes?index=stock", repeatedName},
		{"a query reads the open record again", "indexes", "indexes?index=stock&key=stock/low", recordAfterQuery},
		{"a refresh leaves the form alone", "indexes", "now", refreshWhileTyping},
		{"filtered pages repeat the filter", "indexes", "indexes?index=stock", filteredPages},
		{"a download is complete or absent", "indexes", "indexes?index=stock", failedDownloads},
		{"a download can be cancelled", "indexes", "indexes?index=stock", cancelledDownload},
		{"totals of 10,000 groups", "indexes", "indexes?index=stock", manyGroups},
		{"totals on an older node", "indexes", "indexes?index=stock", olderNode},
		{"totals by keyboard", "indexes", "indexes?index=stock", totalsByKeyboard},
		{"long keys keep their ends", "ok", "now", longKeys},
		{"markup stays text", "ok", "keys", markupStaysText},
		{"names in hot spots stay text", "ok", "now", hotNamesStayText},
		{"bytes that are no text", "ok", "keys?key=photo", noText},
		{"remove a node", "ok", `ring?plan=[{"do":"remove","name":"n3"}]`, removeNode},
		{"drain a node from a step", "big", "now", drainFromStep},
		{"an impossible plan", "three", `ring?plan=[{"do":"remove","name":"n3"}]`, impossiblePlan},
		{"keyboard", "ok", "now", keyboard},
		{"no connection", "ok", "now", noConnection},
		{"a new sentence refreshes the nodes", "ok", "now", newSentence},
		{"rights", "guest", "keys", rightsOfGuest},
		{"a watch goes on after interruptions", "ok", "watch?prefix=order/", interruptedWatch},
		{"a watch of a key begins with its value", "ok", "watch?key=order/1", watchOfKey},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, url := start(t, c.scene)
			c.use(t, m, b.Open(t, url+"/ui/#"+c.page, browser.Look{Width: 1400, Height: 900}))
		})
	}
}

// fill replaces the text of a field.
func fill(tab *browser.Tab, selector, text string) {
	tab.Until(selector, fmt.Sprintf(`(() => { const e = document.querySelector(%q);
		if (!e) return false; e.value = %q; e.dispatchEvent(new Event("input", { bubbles: true })); return true; })()`, selector, text))
}

func changeConflict(t *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("Change…")
	fill(tab, "dialog[open] textarea", "4")
	m.keys.set("stock/low", "99")
	tab.Click("Save")
	tab.UntilText("Not saved: stock/low has changed.")
	tab.Click("Compare")
	tab.UntilText("99")
	tab.Click("Save")
	tab.Until("the dialog to close", `!document.querySelector("dialog")`)
	tab.UntilText(fmt.Sprintf("Version %d", m.keys.get("stock/low").version))
	if it := m.keys.get("stock/low"); it.value != "4" || it.kind != "text/plain" || it.ttl == 0 {
		t.Errorf("stored %+v: want the text of the second try, with the type and the expiry as they were", it)
	}
}

func deleteKey(t *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("Delete…")
	tab.Until("the focus on Cancel", `document.activeElement.innerText === "Cancel"`)
	m.keys.set("stock/low", "99")
	tab.Click("Delete")
	tab.UntilText("condition does not hold")
	if m.keys.get("stock/low").version == 0 {
		t.Fatal("deleted a version that nobody has seen")
	}
	tab.Click("Cancel")
	tab.Do(chromedp.Reload())
	tab.Click("Delete…")
	tab.Click("Delete")
	tab.Until("the dialog to close", `!document.querySelector("dialog")`)
	if m.keys.get("stock/low").version != 0 {
		t.Error("the key still exists")
	}
}

func createKey(t *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("New key")
	fill(tab, "dialog[open] input", "stock/a b/ü%2F?#")
	fill(tab, "dialog[open] textarea", `{"n":1}`)
	tab.Click("Save")
	tab.UntilText("stock/a b/ü%2F?# Copy")
	if it := m.keys.get("stock/a b/ü%2F?#"); it.value != `{"n":1}` || it.kind != "application/json" {
		t.Errorf("stored %+v", it)
	}
	tab.Click("New key")
	fill(tab, "dialog[open] input", "stock/low")
	tab.Click("Save")
	tab.UntilText("This key exists.")
}

// save saves the open editor, and returns what the key has afterwards.
func save(m *mock, tab *browser.Tab, key string) mockItem {
	tab.Click("Save")
	tab.Until("the dialog to close", `!document.querySelector("dialog")`)
	tab.UntilText(fmt.Sprintf("Version %d", m.keys.get(key).version))
	return m.keys.get(key)
}

func keepsLineEnds(t *testing.T, m *mock, tab *browser.Tab) {
	for i, c := range []struct{ stored, typed, want string }{
		{"[a]\r\nb=1\r\n", "[a]\nb=2\nc=3\n", "[a]\r\nb=2\r\nc=3\r\n"},
		{"a\r\nb\nc\rd", "a\nB\nc\nd", "a\r\nB\nc\rd"},
		{"a\r\nb\nc\r\n", "b\nc\n", "b\nc\r\n"},
		{"a\nb", "a\nb\nc", "a\nb\nc"},
	} {
		key := fmt.Sprint("file", i)
		m.keys.set(key, c.stored)
		browser.Eval[string](tab, `location.hash = "#keys?key=`+key+`"`)
		tab.UntilText(fmt.Sprintf("Version %d", m.keys.get(key).version))
		tab.Click("Change…")
		fill(tab, "dialog[open] textarea", c.typed)
		if got := save(m, tab, key).value; got != c.want {
			t.Errorf("%q, changed to %q, is stored as %q; want %q", c.stored, c.typed, got, c.want)
		}
	}
}

func setTTL(t *testing.T, m *mock, tab *browser.Tab) {
	expires := func(choice string) {
		tab.Until("the choice", fmt.Sprintf(`(() => { const e = document.querySelector("dialog[open] select");
			if (!e) return false; e.value = %q; e.dispatchEvent(new Event("change")); return true; })()`, choice))
	}
	tab.Click("New key")
	tab.Until("the focus on the key", `document.activeElement.closest("label")?.innerText.trim() === "Key"`)
	tab.Do(chromedp.KeyEvent("x"))
	expires("days")
	tab.Click("Save")
	tab.UntilText("Enter after how many days")
	fill(tab, "dialog[open] [type=number]", "1.5")
	if it := save(m, tab, "stock/x"); it.ttl != 36*time.Hour {
		t.Errorf("stored %+v, want a TTL of 36 hours", it)
	}
	tab.Click("Change…")
	expires("never")
	if it := save(m, tab, "stock/x"); it.ttl != 0 {
		t.Errorf("stored %+v, want no TTL", it)
	}
}

func behindProxy(t *testing.T, m *mock, tab *browser.Tab) {
	for i, format := range []string{`W/"%d"`, `"%d-gzip"`} {
		key := fmt.Sprint("proxied", i)
		m.keys.set(key, "old")
		m.keys.mu.Lock()
		m.keys.tagFormat = format
		m.keys.mu.Unlock()
		browser.Eval[string](tab, `location.hash = "#keys?key=`+key+`"`)
		tab.UntilText(fmt.Sprintf("Version %d Size", m.keys.get(key).version))
		tab.Click("Change…")
		fill(tab, "dialog[open] textarea", "new")
		if got := save(m, tab, key).value; got != "new" {
			t.Errorf("with the ETag %s the key has %q", format, got)
		}
	}
}

func gatewayErrors(_ *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("Delete…")
	for status, says := range map[int]string{
		408: "A proxy answered with status 408. The node may have made the change",
		429: "The node answered with status 429.",
		504: "A proxy answered with status 504. The node may have made the change",
	} {
		m.set(func(m *mock) { m.gateway = status })
		tab.Click("Delete")
		tab.UntilText(says)
	}
}

const changeIsDisabled = `[...document.querySelectorAll("button")].find(b => b.innerText === "Change…").disabled`

func collections(t *testing.T, m *mock, tab *browser.Tab) {
	m.keys.mu.Lock()
	m.keys.put("odd", mockItem{value: "1:a,", kind: keyformat.RedisHash})
	m.keys.put("cut", mockItem{value: "1:a,5:b,", kind: keyformat.RedisSet})
	m.keys.mu.Unlock()
	for _, c := range []struct {
		key, says string
		rows      []string
	}{
		{"user:7", "Hash with 4 fields.", []string{"Field=Value", "age=7", "name=Zoë", `note=a,1:b,\u{a}\u{0}`, `photo=\xff\xd8`}},
		{"user:7:scores", "Sorted set with 4 members.", []string{"Member=Score", "joe=-inf", "bob=9.5", "ada=10", "eve=inf"}},
		{"user:7:tags", "Set with 2 members.", []string{"Member", "new", "vip"}},
		{"odd", "This is not a valid hash", nil},
		{"cut", "This is not a valid set", nil},
	} {
		browser.Eval[string](tab, `location.hash = "#keys?key=`+c.key+`"`)
		tab.UntilText(c.says)
		rows := browser.Eval[[]string](tab, `[...document.querySelectorAll(".code tr")].map(tr => [...tr.cells].map(c => c.textContent).join("="))`)
		if !slices.Equal(rows, c.rows) {
			t.Errorf("%s: shown %q, want %q", c.key, rows, c.rows)
		}
		if !browser.Eval[bool](tab, changeIsDisabled) {
			t.Errorf("%s can be changed as text", c.key)
		}
	}
}

// Saving from the comparison keeps the stored type, so it would store the text as a hash.
func becomesHash(t *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("Change…")
	fill(tab, "dialog[open] textarea", "4")
	m.keys.mu.Lock()
	m.keys.put("stock/low", mockItem{value: "1:a,1:b,", kind: keyformat.RedisHash})
	m.keys.mu.Unlock()
	tab.Click("Save")
	tab.UntilText("Not saved: stock/low has changed.")
	if strings.Contains(tab.Text(), "Compare") {
		t.Error("the page offers to save the text into the hash")
	}
}

func folding(t *testing.T, m *mock, tab *browser.Tab) {
	for i := range 1000 {
		for _, folder := range []string{"app/a:", "app/b:x/", "app/c/", "app/d/y:"} {
			m.keys.set(fmt.Sprint(folder, i), "")
		}
	}
	many := make([]string, 130)
	for i := range many {
		many[i] = fmt.Sprintf("k%03d", i)
		m.keys.set("many:"+many[i], "")
	}
	for _, key := range []string{"app/a", "app/a;", "app/b:", "app/c0", "app/e", "base64:x"} {
		m.keys.set(key, "")
	}
	shows := func(names ...string) {
		tab.Until(fmt.Sprint("the rows ", names),
			fmt.Sprintf(`[...document.querySelectorAll(".list a")].map(a => a.textContent).join(" ") === %q`, strings.Join(names, " ")))
	}
	enter := func(folder string) {
		tab.Until(folder, fmt.Sprintf(`[...document.querySelectorAll(".list a")].some(a => a.textContent === %q && (a.click(), true))`, folder))
	}
	browser.Eval[string](tab, `location.hash = "#keys?prefix=app/"`)
	shows("a", "a:", "a;", "b:", "c/", "c0", "d/", "e")
	m.keys.mu.Lock()
	if m.keys.listings > 10 {
		t.Errorf("%d requests for four folders", m.keys.listings)
	}
	m.keys.mu.Unlock()
	enter("b:")
	shows("app/b:", "x/")
	tab.Click("app/")
	enter("d/")
	shows("y:")
	tab.Click("all keys")
	enter("base64:")
	shows("x")
	tab.Click("all keys")
	enter("many:")
	shows(many[:112]...) // eight pages of the mock
	tab.Click("Show more")
	shows(many...)
}

// The page cannot know how a key is changed. For one that only add changes, the common tag is what helps.
func hotAdvice(t *testing.T, m *mock, tab *browser.Tab) {
	for _, perSecond := range []int{0, 5000} {
		m.set(func(m *mock) {
			m.scene.hot = object{
				"partitions": []object{{"id": 0, "requests_per_second": 6000, "bytes": 1}},
				"keys":       []object{{"key": "till", "conflicts_per_minute": 200, "requests_per_second": perSecond}},
			}
		})
		browser.Eval[string](tab, `location.hash = "#hot"`)
		tab.Do(chromedp.Reload())
		tab.UntilText("till.")
		if text := tab.Text(); !strings.Contains(text, "give both keys one {tag}") || !strings.Contains(text, "If they read it") {
			t.Errorf("with %d requests a second the page says: %s", perSecond, text)
		}
	}
}

func totals(_ *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("Keys 12,698,368") // 64 partitions with 198,412 keys each
	tab.Until("the least free space", `/^57.GB\s+at least$/.test(document.querySelector('.sum [data-title="Disk free"]').innerText)`)
	m.set(func(m *mock) {
		m.scene = outage()
		m.scene.hot = object{"partitions": []object{{"id": 0, "keys": 1000, "bytes": 2e9}, {"id": 1, "keys": 234, "bytes": 5e8}}}
	})
	tab.Until("totals that admit a gap", `/Keys\s+at least 1,234\s+Size of keys and values\s+at least 2.5.GB/.test(document.body.innerText)`)
}

func longKeys(t *testing.T, m *mock, tab *browser.Tab) {
	m.set(func(m *mock) {
		m.scene.hot = object{"partitions": m.scene.hot["partitions"], "keys": []object{
			{"key": "demo/2ghy5rjqse/account/17", "conflicts_per_minute": 9}, {"key": strings.Repeat("long/", 100) + "18", "conflicts_per_minute": 8},
		}}
	})
	browser.Eval[string](tab, `location.hash = "#hot"`)
	tab.Do(chromedp.Reload())
	tab.UntilText("count/17")
	got := browser.Eval[[]string](tab, `[...document.querySelectorAll("a.long")].map(({ children: [front, end] }) =>
		(front.scrollWidth > front.clientWidth ? "…" : front.innerText) +
		(end.getBoundingClientRect().right <= end.closest("td").getBoundingClientRect().right ? end.innerText : ""))`)
	if want := []string{"demo/2ghy5rjqse/account/17", "…/long/18"}; !slices.Equal(got, want) {
		t.Errorf("shown %q, want %q", got, want)
	}
}

func markupStaysText(t *testing.T, _ *mock, tab *browser.Tab) {
	tab.Until("the key", fmt.Sprintf(`[...document.querySelectorAll("a")].some(a => a.title === %q && (a.click(), true))`, markup))
	tab.Until("key and value", fmt.Sprintf(`document.querySelector("h1")?.innerText === %q && document.querySelector(".code")?.innerText.trim() === %[1]q`, markup))
	if browser.Eval[bool](tab, `"pwned" in window || !!document.querySelector("main img")`) {
		t.Error("the page took a key or a value for HTML")
	}
}

func hotNamesStayText(t *testing.T, m *mock, tab *browser.Tab) {
	const name = markup + "\x1b[2J\u202e"
	m.set(func(m *mock) {
		m.scene.hot = object{
			"partitions": m.scene.hot["partitions"], "keys": []object{{"key": name, "conflicts_per_minute": 1}}, "silent_nodes": []string{markup},
			"clients": []api.ClientLoad{{Name: name, Share: 0.9, KeysPerSecond: 50_000}, {Name: "shop", Share: 0.1}},
		}
		for _, p := range m.scene.hot["partitions"].([]object) {
			p["requests_per_second"] = 10
		}
	})
	browser.Eval[string](tab, `location.hash = "#hot"`)
	tab.Do(chromedp.Reload())
	const shown = markup + `\u{1b}[2J\u{202e}`
	tab.UntilText("of the work: " + shown)
	tab.UntilText("do not answer: " + markup)
	got := browser.Eval[[]string](tab, `[...document.querySelectorAll("td .long")].map(e => e.textContent)`)
	if want := []string{shown, "shop", shown}; !slices.Equal(got, want) {
		t.Errorf("the tables have %q, want %q", got, want)
	}
	if browser.Eval[bool](tab, `"pwned" in window || !!document.querySelector("main img")`) {
		t.Error("the page took a name for HTML")
	}
}

func noText(t *testing.T, _ *mock, tab *browser.Tab) {
	tab.UntilText("ff d8 ff e0 00 10 4a 46")
	if !browser.Eval[bool](tab, changeIsDisabled) {
		t.Error("bytes that are no text can be changed as text")
	}
}

func removeNode(t *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("Remove n3…")
	fill(tab, "dialog[open] input", "n")
	if !browser.Eval[bool](tab, `[...document.querySelectorAll("dialog button")].at(-1).disabled`) {
		t.Error("half a name is enough")
	}
	fill(tab, "dialog[open] input", "n3")
	tab.Click("Remove n3")
	tab.Until("the dialog to close", `!document.querySelector("dialog")`)
	if got := m.changed(); !slices.Equal(got, []string{"POST /v1/admin/nodes/3/remove"}) {
		t.Errorf("sent %q", got)
	}
}

func drainFromStep(t *testing.T, m *mock, tab *browser.Tab) {
	tab.Click("See the plan")
	tab.UntilText("Draining n47 would move")
	tab.Click("Drain n47…")
	tab.Click("Drain n47")
	tab.Until("the dialog to close", `!document.querySelector("dialog")`)
	if got := m.changed(); !slices.Equal(got, []string{"POST /v1/admin/nodes/47/drain"}) {
		t.Errorf("sent %q", got)
	}
}

func impossiblePlan(_ *testing.T, _ *mock, tab *browser.Tab) {
	tab.UntilText("Fewer nodes than replicas would remain.")
}

func keyboard(t *testing.T, _ *mock, tab *browser.Tab) {
	tab.UntilText("All is well.")
	tab.Do(chromedp.KeyEvent("4"))
	tab.UntilText("in byte order")
	tab.Do(chromedp.KeyEvent("/"))
	tab.Until("the focus in the search field", `document.activeElement.matches("[data-search]")`)
	fill(tab, "[data-search]", "stock/")
	tab.UntilText("sku-8801")
	tab.Until("a link with the focus", `(document.querySelector(".list a").focus(), true)`)
	tab.Do(chromedp.KeyEvent(kb.ArrowDown), chromedp.KeyEvent(kb.Enter))
	tab.UntilText("Expires in")
	tab.Do(chromedp.KeyEvent(kb.Escape))
	tab.Until("the value to close", `!document.querySelector(".value")`)
	tab.Do(chromedp.KeyEvent("2"))
	tab.Until("the ring", `document.querySelector(".ring")`)
	tab.Until("the focus on the ring", `(document.querySelector(".ring").focus(), true)`)
	tab.Do(chromedp.KeyEvent(kb.ArrowRight), chromedp.KeyEvent(kb.ArrowRight))
	tab.UntilText("Partition 1, outlined in the ring")
	tab.Do(chromedp.KeyEvent("?"))
	tab.Until("the list of keys", `document.querySelector("dialog[open]")`)
	if text := tab.Text(); !strings.Contains(text, "pause the watch") {
		t.Errorf("the list of keys lacks one: %s", text)
	}
}

// noConnection moves the page's clock instead of waiting.
func noConnection(_ *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("All is well.")
	m.set(func(m *mock) { m.silent = true })
	later := func(seconds int) string {
		return fmt.Sprintf(`(() => { const now = Date.now; Date.now = () => now() + %d; return true; })()`, seconds*1000)
	}
	tab.Until("a later time", later(12))
	tab.UntilText("s old")
	tab.Until("a later time", later(25))
	tab.UntilText("No answer from")
	tab.UntilText("Other nodes: n1, n2")
	m.set(func(m *mock) { m.silent = false })
	tab.Click("Try now")
	tab.UntilText("Live,")
}

func newSentence(_ *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("All is well.")
	tab.Until("an end of regular questions for the nodes", `import("/ui/feeds.js").then(({ feeds }) => feeds.cluster.data && (feeds.cluster.every = feeds.cluster.calm = 1e9) > 0)`)
	m.set(func(m *mock) {
		m.scene = joining()
		m.scene.health["effect"] = "n7 has 0 of its 21 replicas, and gets the others now."
	})
	tab.Until("n7 among the nodes", `[...document.querySelectorAll(".matrix tbody th")].some(th => th.innerText.startsWith("n7"))`)
}

func rightsOfGuest(t *testing.T, _ *mock, tab *browser.Tab) {
	tab.UntilText("It may read stock/ and order/.")
	tab.Click("stock/")
	tab.Click("stock/low")
	tab.UntilText("lacks the permission to write stock/low")
	if browser.Eval[bool](tab, `[...document.querySelectorAll("button")].some(b => /New key|Change|Delete/.test(b.innerText))`) {
		t.Error("the page offers what the token may not do")
	}
}

func interruptedWatch(t *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("Connected.")
	m.keys.mu.Lock()
	m.keys.cutAfter = 2 // each stream ends after two events
	m.keys.refusals = 1 // an EventSource would close for good
	m.keys.mu.Unlock()
	for i := range 5 {
		m.keys.emit("put", object{"key": fmt.Sprintf("order/%d", i), "value": "x", "version": i + 1})
	}
	tab.UntilText("order/4")
	rows := browser.Eval[[]string](tab, `[...document.querySelectorAll(".events td.key")].map(td => td.innerText)`)
	if want := []string{"order/4", "order/3", "order/2", "order/1", "order/0"}; !slices.Equal(rows, want) {
		t.Errorf("shown %q, want each change once, the newest first", rows)
	}
	tab.UntilText("nothing missed")
}

func watchOfKey(t *testing.T, m *mock, tab *browser.Tab) {
	tab.UntilText("v2")
	m.keys.emit("put", object{"key": "order/1", "value": "v4", "version": 4})
	tab.UntilText("v4")
	rows := browser.Eval[[]string](tab, `[...document.querySelectorAll(".events tbody tr")].map(
		tr => tr.querySelector(".what").textContent + " " + tr.querySelector(".version").textContent)`)
	if want := []string{"put 4", "now 2"}; !slices.Equal(rows, want) {
		t.Errorf("shown %q, want %q", rows, want)
	}
}
