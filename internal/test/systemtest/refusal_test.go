package systemtest

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// payer is a program of the manual that takes money, and refuses if there is too little.
type payer struct {
	name    string
	command string            // for bash, in the directory of the programs
	keys    map[string]string // that exist before it runs
	wallet  string            // the key of the money
	left    string            // of 100, after one payment
	paid    string            // what it prints only if the payment was made
}

// TestRefusalIsFinal holds the first attempt of each payer back, and kills its process. The second attempt finds too little money. Then
// money arrives, and so does the first attempt: either after the second has ended, or while that has not yet stored its refusal.
func TestRefusalIsFinal(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 1)
	b := newSlowBalancer(t, f)
	for _, p := range payers(t, b.dir) {
		t.Run(p.name+", the refusal wins", func(t *testing.T) {
			first := b.holdFirstAttempt(t, p)
			b.wantAnswer(t, p, false)
			b.deliver(t, p, first)
			b.wantWallet(t, p, "100")
		})
		t.Run(p.name+", the first attempt wins", func(t *testing.T) {
			first := b.holdFirstAttempt(t, p)
			b.afterRefusal.Store(new(func() { b.deliver(t, p, first) }))
			b.wantAnswer(t, p, true)
			b.wantWallet(t, p, p.left)
		})
	}
}

// payers saves or builds the programs in dir.
func payers(t *testing.T, dir string) []payer {
	example := func(page, language, part string) string {
		for _, block := range blocks(readFile(t, page), language) {
			if strings.Contains(block, part) {
				return block
			}
		}
		t.Fatalf("%s has no example with %q", page, part)
		return ""
	}
	command := func(page, part string) string {
		text, _ := splitStep(strings.TrimPrefix(example(page, "console", part), "$ "))
		return text
	}
	for name, text := range map[string]string{
		"sales.py":   example("docs/do-it-once.md", "python", "def buy"),
		"payment.py": "import ringkv\nkv = ringkv.Client()\n" + example("docs/python.md", "python", "py/tx/9"),
		"seats.py":   readFile(t, "recipes/seats/seats.py"),
		"ringkv.py":  readFile(t, "api/python/ringkv.py"),
		"service.go": goPayer(`fmt.Println(pay(ctx, c, "o1", "ada", 60))`, example("docs/go-service.md", "go", "func pay")),
		"sdk.go":     goPayer(example("docs/go-sdk.md", "go", "go/tx/9")+`fmt.Printf("%s %v", res.Results[0].Value, err)`, ""),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, source := range []string{"./recipes/holds", "./recipes/account", "./recipes/seats", dir + "/service.go", dir + "/sdk.go"} {
		manual(checkout).runTool(t, mustWork, "go", "build", tier.TrimPathFlag(), "-o", dir+"/", source)
	}
	seat := map[string]string{"seats/0001": ""}
	purchase := map[string]string{"article/4": `{"stock":3}`, "purchase/9": `{"status":"new"}`}
	return []payer{
		{"do-it-once.md", `python3 -c 'from sales import buy; print(buy("o2", "bob", "D2"))'`, nil, "wallet/bob", "90", "paid"},
		{"go-service.md", "./service", nil, "wallet/ada", "40", "paid"},
		{"go-sdk.md", "./sdk", nil, "go/acct/1", "0", "paid"},
		{"python.md", "python3 payment.py", nil, "py/acct/1", "0", "paid"},
		{"README.md", command("README.md", "!paid/9"), nil, "acct/1", "60", "yes"},
		{
			"ledgers.md", command("docs/ledgers.md", "min=0") + " || " + command("docs/ledgers.md", "declined"),
			purchase, "credit/{7}", "40", `{"status":"paid"}`,
		},
		{"holds", "./holds authorize order-9 ada shop 60 1h && echo authorized || [ $? = 3 ]", nil, "available/ada", "40", "authorized"},
		{"account", "./account book 7 rent -60", nil, "accounts/{7}/balance", "40", "booked"},
		{"seats", "./seats buy Ada 1", seat, "money/Ada", "90", "is sold"},
		{"seats.py", "python3 seats.py buy Ada 1", seat, "money/Ada", "90", "is sold"},
	}
}

// goPayer returns a program that runs statements with ctx and a client c.
func goPayer(statements, declarations string) string {
	return `package main

import ("context"; "errors"; "fmt"; "time"; "github.com/ringkv/ringkv/api"; "github.com/ringkv/ringkv/api/client")

var _, _ = time.Now, api.SectionElse

func main() {
	cfg, _ := client.ConfigFromEnv()
	c, _ := client.New(cfg)
	ctx := context.Background()
` + statements + "\n}\n\n" + declarations
}

// slowBalancer passes requests to one node, and can hold a payment back.
type slowBalancer struct {
	c          *client.Client // of the node itself
	node, addr string
	dir, bin   string // have the payers, and ringkv

	holding      atomic.Bool // the next payment goes to held, and gets no response
	held         chan heldRequest
	afterRefusal atomic.Pointer[func()] // runs once, before the next response 412 to a payment is passed on
}

type heldRequest struct {
	method, target string
	header         http.Header
	body           []byte
}

func newSlowBalancer(t *testing.T, f *fleet.Fleet) *slowBalancer {
	b := &slowBalancer{c: f.StartAll(), node: f.Nodes[0].HTTP, dir: t.TempDir(), bin: fleet.Binary(t), held: make(chan heldRequest, 1)}
	server := httptest.NewUnstartedServer(b)
	b.addr = server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return b
}

func (b *slowBalancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	request := heldRequest{r.Method, r.RequestURI, r.Header.Clone(), body}
	isPayment := r.URL.Path == api.PathTxn && bytes.Contains(body, []byte(`"add"`))
	if isPayment && b.holding.Swap(false) {
		b.held <- request
		<-r.Context().Done()
		return
	}
	status, header, body, err := b.send(r.Context(), request)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if isPayment && status == http.StatusPreconditionFailed {
		if then := b.afterRefusal.Swap(nil); then != nil {
			(*then)()
		}
	}
	header.Del("Content-Length")
	for name, values := range header {
		w.Header()[name] = values
	}
	w.WriteHeader(status)
	_, _ = w.Write(bytes.ReplaceAll(body, []byte(b.node), []byte(b.addr))) // or clients would learn the node's address
}

func (b *slowBalancer) send(ctx context.Context, h heldRequest) (status int, header http.Header, body []byte, err error) {
	r, err := http.NewRequestWithContext(ctx, h.method, "http://"+b.node+h.target, bytes.NewReader(h.body))
	if err != nil {
		return 0, nil, nil, err
	}
	r.Header, r.Close = h.header, true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, nil, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, response.Header, body, err
}

func (b *slowBalancer) command(t *testing.T, p payer) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "bash", "-c", `ringkv() { "$0" "$@"; }; `+p.command, b.bin)
	cmd.Dir, cmd.Env = b.dir, append(os.Environ(), "RINGKV_NODES="+b.addr)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// holdFirstAttempt resets the keys, starts p, and kills it as soon as it has sent its transaction. It returns that transaction.
func (b *slowBalancer) holdFirstAttempt(t *testing.T, p payer) heldRequest {
	for item, err := range b.c.List(t.Context(), client.ListOptions{}) {
		if err == nil {
			_, err = b.c.Transact(t.Context(), client.NewTxn(client.Managed()).Delete(item.Key)) // it may be the counter of a journal
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for key, value := range p.keys {
		if _, err := b.c.Put(t.Context(), key, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	b.afterRefusal.Store(nil)
	b.holding.Store(true)
	cmd := b.command(t, p)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		t.Fatalf("it has sent no transaction: %v", err)
		return heldRequest{}
	case request := <-b.held:
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-ended
		return request
	}
}

// deliver fills the wallet of p, and lets its first attempt reach the node.
func (b *slowBalancer) deliver(t *testing.T, p payer, first heldRequest) {
	if _, err := b.c.Put(t.Context(), p.wallet, []byte("100")); err != nil {
		t.Error(err)
	}
	status, _, body, err := b.send(t.Context(), first)
	if status != http.StatusOK && status != http.StatusPreconditionFailed {
		t.Errorf("the first attempt was not evaluated: %d %s, %v", status, body, err)
	}
}

func (b *slowBalancer) wantAnswer(t *testing.T, p payer, paid bool) {
	out, err := b.command(t, p).CombinedOutput()
	if err != nil || strings.Contains(string(out), p.paid) != paid {
		t.Errorf("want an answer that says paid: %v. It ended with %v:\n%s", paid, err, out)
	}
}

func (b *slowBalancer) wantWallet(t *testing.T, p payer, want string) {
	if item, err := b.c.Get(t.Context(), p.wallet); string(item.Value) != want || err != nil {
		t.Errorf("%s has %s, want %s: %v", p.wallet, item.Value, want, err)
	}
}
