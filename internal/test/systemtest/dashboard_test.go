package systemtest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestDashboard uses the dashboard of real nodes in a real browser, while other clients write and a node restarts.
func TestDashboard(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDashboard, fleet.Secured, fleet.Today)
}

func testDashboard(t *testing.T) {
	f := fleet.New(t, 3)
	for i := range f.Nodes {
		f.Start(i)
	}
	f.Ready(0, 1, 2)
	c := f.Client()
	defer c.Close()
	fill(t, c, 20)

	b := browser.New(t)
	open := func(t *testing.T, page string) *browser.Tab {
		return b.Open(t, pageURL(f.Nodes[0], page), browser.Look{Width: 1400, Height: 900})
	}
	t.Run("change a key that another client has changed", func(t *testing.T) { editChanged(t, c, open(t, "keys?key=fill/7")) })
	t.Run("markup stays text", func(t *testing.T) { markupStaysText(t, c, open) })
	t.Run("a held lock", func(t *testing.T) { heldLock(t, c, open) })
	t.Run("a watch goes on after its node has restarted", func(t *testing.T) { watchRestarted(t, f, c, open(t, "watch?prefix=seen/")) })
}

// TestDashboardLogin opens the dashboard of a secured node with a token that may do little, and goes on with another one.
func TestDashboardLogin(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDashboardLogin, fleet.Secured)
}

func testDashboardLogin(t *testing.T) {
	f := fleet.New(t, 1)
	f.Start(0)
	f.Ready(0)
	c := f.Client()
	defer c.Close()
	for _, key := range []string{"stock/1", "wages/1"} {
		if _, err := c.Put(t.Context(), key, []byte("1")); err != nil {
			t.Fatal(err)
		}
	}
	shop, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "shop", Read: []string{"stock/"}})
	if err != nil {
		t.Fatal(err)
	}
	b := browser.New(t)
	tab := b.Open(t, pageURLAs(f.Nodes[0], shop.Token, "keys"), browser.Look{Width: 1400, Height: 900})
	tab.UntilText("It may read stock/.")
	tab.Click("Use another token")
	setField(tab, "dialog input", "ringkv_wrong")
	tab.Click("Use it")
	tab.UntilText("This token is unknown, expired or revoked.")
	_, operator := fleet.Credentials()
	setField(tab, "dialog input", operator)
	tab.Click("Use it")
	shows := func(tab *browser.Tab, text string) { // while the page is loaded again
		f.Within(browser.Patience, text, func() bool { return strings.Contains(tab.Text(), text) })
	}
	shows(tab, "wages/")

	tab = b.Open(t, "https://"+f.Nodes[0].HTTP+"/ui/#keys", browser.Look{Width: 1400, Height: 900}) // the browser has kept the token
	tab.UntilText("wages/")
	tab.Click("operator")
	setField(tab, "dialog input", shop.Token)
	tab.Click("Use it")
	shows(tab, "It may read stock/.")
}

// pageURL returns the address of a view of the dashboard, with the credentials that a browser would otherwise ask for.
func pageURL(p *fleet.Node, view string) string {
	if !p.Secured {
		return (&url.URL{Scheme: "http", Host: p.HTTP, Path: "/ui/", Fragment: view}).String()
	}
	_, token := fleet.Credentials()
	return pageURLAs(p, token, view)
}

func pageURLAs(p *fleet.Node, token, view string) string {
	return (&url.URL{Scheme: "https", User: url.UserPassword("anybody", token), Host: p.HTTP, Path: "/ui/", Fragment: view}).String()
}

func editChanged(t *testing.T, c *client.Client, tab *browser.Tab) {
	tab.Click("Change…")
	tab.Until("the editor", `(() => { const e = document.querySelector("dialog textarea"); if (!e) return false;
		e.value = "mine"; e.dispatchEvent(new Event("input")); return true; })()`)
	if _, err := c.Put(t.Context(), "fill/7", []byte("theirs")); err != nil {
		t.Fatal(err)
	}
	tab.Click("Save")
	tab.UntilText("Not saved: fill/7 has changed.")
	if item, err := c.Get(t.Context(), "fill/7"); err != nil || string(item.Value) != "theirs" {
		t.Errorf("the other client's value became %q, %v", item.Value, err)
	}
	tab.Click("Overwrite…")
	tab.Click("Overwrite")
	tab.Until("the dialog to close", `!document.querySelector("dialog")`)
	if item, err := c.Get(t.Context(), "fill/7"); err != nil || string(item.Value) != "mine" {
		t.Errorf("after overwriting: %q, %v", item.Value, err)
	}
}

func watchRestarted(t *testing.T, f *fleet.Fleet, c *client.Client, tab *browser.Tab) {
	put := func(i int) {
		if _, err := c.Put(t.Context(), fmt.Sprintf("seen/%d", i), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	tab.UntilText("Connected.")
	put(1)
	tab.UntilText("seen/1")
	f.Nodes[0].Kill()
	put(2) // while the page has no node
	f.Start(0)
	f.Ready(0)
	put(3)
	tab.UntilText("seen/3")
	tab.UntilText("nothing missed")
	if n := browser.Eval[int](tab, `document.querySelectorAll(".events td.key").length`); n != 3 {
		t.Errorf("the page shows %d changes, want 3:\n%s", n, tab.Text())
	}
}

// heldLock shows who holds a lock.
func heldLock(t *testing.T, c *client.Client, open func(t *testing.T, page string) *browser.Tab) {
	lock, err := c.Lock(t.Context(), "ledger", client.LockOwner("worker-7"))
	if err != nil {
		t.Fatal(err)
	}
	open(t, "hot").UntilText("ledger worker-7")
	if err := lock.Unlock(t.Context()); err != nil {
		t.Error(err)
	}
}

// markupStaysText shows a key and a value that are HTML in every view that has keys.
func markupStaysText(t *testing.T, c *client.Client, open func(t *testing.T, page string) *browser.Tab) {
	const markup = `<img src=x onerror="window.pwned=1"><b>bold` // without "/", at which the list of keys folds
	watch := open(t, "watch")
	watch.UntilText("Connected.")
	if _, err := c.Put(t.Context(), markup, []byte(markup), client.ContentType("text/html")); err != nil {
		t.Fatal(err)
	}
	keys := open(t, "keys")
	keys.Until("the key", fmt.Sprintf(`[...document.querySelectorAll("a")].some(a => a.title === %q && (a.click(), true))`, markup))
	keys.Until("its value", fmt.Sprintf(`document.querySelector(".code")?.innerText.trim() === %q`, markup))
	watch.Until("the change", fmt.Sprintf(`["key", "val"].every(c => document.querySelector(".events td." + c)?.innerText === %q)`, markup))
	for _, tab := range []*browser.Tab{watch, keys} {
		if browser.Eval[bool](tab, `"pwned" in window || !!document.querySelector("main img, main script")`) {
			t.Errorf("the page took stored text for HTML: %s", tab.Text())
		}
	}
}

// setField changes the value of a field as a person does.
func setField(tab *browser.Tab, selector, value string) {
	tab.Until(selector, fmt.Sprintf(`(() => { const e = document.querySelector(%q); if (!e) return false;
		e.value = %q; for (const type of ["input", "change"]) e.dispatchEvent(new Event(type, { bubbles: true })); return true; })()`, selector, value))
}
