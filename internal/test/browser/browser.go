// Package browser drives a real Chromium in tests of the dashboard. The browser reaches only addresses on loopback, and does not call home.
package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// Patience is the time limit for a condition on a page. It is much longer than necessary, because the machine may be busy.
const Patience = time.Minute

// Browser is a running Chromium.
type Browser struct{ ctx context.Context } //nolint:containedctx // chromedp keeps the browser in it

// New starts Chromium. The end of the test ends it. Without an installed Chromium the test is skipped, but fails in CI.
func New(t testing.TB) *Browser {
	t.Helper()
	path, err := find()
	if err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:len(chromedp.DefaultExecAllocatorOptions):len(chromedp.DefaultExecAllocatorOptions)],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.IgnoreCertErrors, chromedp.StartTimeout(Patience), // root has no sandbox
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-domain-reliability", true), chromedp.Flag("no-pings", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost")) // so it finds no other host
	allocated, end := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	ctx, cancel := chromedp.NewContext(allocated)
	t.Cleanup(func() {
		_ = chromedp.Cancel(ctx) // waits for the browser's end
		cancel()
		end()
	})
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start %s: %v", path, err)
	}
	return &Browser{ctx}
}

func find() (string, error) {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("no Chromium: install it with apt-get install chromium")
}

// Tab is a page in a tab of its own.
type Tab struct {
	t   testing.TB
	ctx context.Context //nolint:containedctx // chromedp keeps the tab in it

	mu   sync.Mutex
	said []string // errors in the page's console; guarded by mu
}

// Look is the size of a tab in pixels, and its colour scheme.
type Look struct {
	Width, Height int64
	Dark          bool
}

// Open opens a page. The test fails if the page has an error in its console, other than a refused request.
func (b *Browser) Open(t testing.TB, url string, look Look) *Tab {
	t.Helper()
	tab := &Tab{t: t}
	ctx, cancel := chromedp.NewContext(b.ctx, chromedp.WithListener(tab.listen))
	tab.ctx = ctx
	t.Cleanup(func() {
		_ = chromedp.Cancel(ctx)
		cancel()
		tab.mu.Lock()
		defer tab.mu.Unlock()
		for _, line := range tab.said {
			t.Errorf("console of %s: %s", url, line)
		}
	})
	if err := chromedp.Do(ctx); err != nil { // without a time limit, which would apply to the tab
		t.Fatal(err)
	}
	tab.Become(look)
	tab.Do(chromedp.Navigate(url))
	return tab
}

// Become changes the size and the colour scheme.
func (tab *Tab) Become(look Look) {
	tab.t.Helper()
	scheme := "light"
	if look.Dark {
		scheme = "dark"
	}
	features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}
	tab.Do(chromedp.EmulateViewport(look.Width, look.Height), func(ctx context.Context, t *chromedp.Target) (chromedp.Void, error) {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
		return chromedp.Void{}, err
	})
}

func (tab *Tab) listen(event any) {
	line := ""
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		line = e.ExceptionDetails.Text
		if e.ExceptionDetails.Exception != nil {
			line += " " + e.ExceptionDetails.Exception.Description
		}
	case *log.EventEntryAdded:
		if strings.Contains(e.Entry.Text, "ERR_NETWORK_CHANGED") {
			line = e.Entry.Text + ": an address of this machine has changed, as when a container starts"
		}
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork {
			line = e.Entry.Text
		}
	}
	if line != "" {
		tab.mu.Lock()
		tab.said = append(tab.said, line)
		tab.mu.Unlock()
	}
}

// Do runs actions of chromedp.
func (tab *Tab) Do(actions ...chromedp.Action[chromedp.Void]) {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, Patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		tab.t.Fatalf("%v\n%s", err, tab.Text())
	}
}

// Eval returns the value of a JavaScript expression, or of its promise.
func Eval[T any](tab *Tab, expression string) T {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, Patience)
	defer cancel()
	value, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		tab.t.Fatalf("%s: %v", expression, err)
	}
	return value
}

// Until waits until a JavaScript expression is true.
func (tab *Tab) Until(what, expression string) {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, Patience)
	defer cancel()
	poll := chromedp.Poll[chromedp.Void](expression, chromedp.WithPollingInterval(50*time.Millisecond), chromedp.WithPollingTimeout(0))
	if err := chromedp.Do(ctx, poll); err != nil {
		tab.t.Fatalf("waited in vain for %s: %v\n%s", what, err, tab.Text())
	}
}

// UntilText waits until the page shows a text.
func (tab *Tab) UntilText(text string) {
	tab.t.Helper()
	tab.Until(strconv.Quote(text), fmt.Sprintf(`document.body.innerText.replace(/\s+/g, " ").includes(%q)`, text))
}

// Text returns what the page shows.
func (tab *Tab) Text() string {
	ctx, cancel := context.WithTimeout(tab.ctx, 10*time.Second)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText"))
	if err != nil {
		return err.Error()
	}
	return text
}

// Click clicks the first button, link, label or row with a name, in the open dialog if there is one. It waits until there is one.
func (tab *Tab) Click(name string) {
	tab.t.Helper()
	const click = `(() => { const name = %q, scope = document.querySelector("dialog[open]") || document;
		const e = [...scope.querySelectorAll("button, a, summary, label, tr")].find(e => !e.disabled && (e.innerText?.trim() === name || e.ariaLabel === name || e.title === name));
		if (!e) return false;
		e.scrollIntoView({ block: "center" });
		e.click();
		return true; })()`
	tab.Until("something to click with the name "+name, fmt.Sprintf(click, name))
}

// Download clicks a button, and returns the content of the file that the browser then saves under a name. The folder for downloads belongs
// to the whole browser, so its tabs must not download at the same time.
func (tab *Tab) Download(button, name string) string {
	tab.t.Helper()
	dir := tab.t.TempDir()
	tab.Do(func(ctx context.Context, t *chromedp.Target) (chromedp.Void, error) {
		allow := browser.SetDownloadBehaviorParams{Behavior: browser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir}
		_, err := cdp.Call(ctx, t, browser.SetDownloadBehavior, allow)
		return chromedp.Void{}, err
	})
	tab.Click(button)
	for deadline := time.Now().Add(Patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		// Chromium may reserve the name with an empty file. It then moves the complete one there.
		if content, err := os.ReadFile(filepath.Join(dir, name)); err == nil && len(content) > 0 {
			return string(content)
		}
	}
	tab.t.Fatalf("waited in vain for the download %s\n%s", name, tab.Text())
	return ""
}

// Screenshot writes what the tab shows into a directory, as name.png.
func (tab *Tab) Screenshot(dir, name string) {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, Patience)
	defer cancel()
	picture, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err != nil {
		tab.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), picture, 0o600); err != nil {
		tab.t.Fatal(err)
	}
}
