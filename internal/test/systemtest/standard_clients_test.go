package systemtest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// standardClients are the programs in testdata/httpclients, and the libraries that each can use.
var standardClients = []struct{ command, libraries string }{
	{"ruby read.rb", "Net::HTTP"},
	{"java -XX:TieredStopAtLevel=1 Read.java", "HttpURLConnection HttpClient"},
	{"php read.php", "curl streams"},
	{"node read.mjs", "fetch http"},
	{"/usr/bin/python3 read.py", "urllib http.client urllib3 requests"},
}

// TestStandardClientsInARestart has each library read through a TCP balancer, before and after the end of its node. No read that succeeds
// after kill -9 may fail after SIGTERM. The end of the connection arrives either while that is idle, or just after the next request.
func TestStandardClientsInARestart(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	var readers []*keptReader
	for _, c := range standardClients {
		ask := startReadingProgram(t, strings.Fields(c.command))
		for library := range strings.FieldsSeq(c.libraries) {
			readers = append(readers, &keptReader{library: library, ask: ask}, &keptReader{library: library, ask: ask, crossing: true})
		}
	}
	f := fleet.New(t, 3)
	f.Extra = []string{"--partitions", "1"}
	for _, n := range f.Nodes {
		n.Join = "" // without an election between the reads, no library drops its connection as too old
	}
	f.StartReady(0, 1, 2)
	for i := range f.Nodes {
		c := f.ClientOf(i)
		defer c.Close()
		if _, err := c.Put(t.Context(), "key", []byte("value")); err != nil {
			t.Fatal(err)
		}
	}
	killed := readAround(t, readers, f.Nodes[0], f.Nodes[2], func() { f.Nodes[0].Kill() })
	stopped := readAround(t, readers, f.Nodes[1], f.Nodes[2], func() {
		if err := f.Nodes[1].Stop(); err != nil {
			t.Fatal(err)
		}
	})
	for i, r := range readers {
		result := fmt.Sprintf("%s, crossing %t: %s after kill -9, %s after SIGTERM", r.library, r.crossing, killed[i], stopped[i])
		if killed[i] == "200" && stopped[i] != "200" {
			t.Error(result)
		} else {
			t.Log(result)
		}
	}
}

// keptReader is a library with one kept connection.
type keptReader struct {
	library  string
	ask      func(line string) string
	crossing bool // its next request and the end of the connection cross on the way
}

// readAround has each reader read from a node, ends that, and returns the results of the next reads. New connections then go to next.
func readAround(t *testing.T, readers []*keptReader, first, next *fleet.Node, end func()) (results []string) {
	balancers := make([]*tcpBalancer, len(readers))
	for i, r := range readers {
		balancers[i] = newTCPBalancer(t, first.HTTP)
		if got := r.ask(r.library + " " + balancers[i].url); got != "200" {
			t.Fatalf("%s: the first read returns %s", r.library, got)
		}
		balancers[i].holds.Store(r.crossing)
		balancers[i].target.Store(&next.HTTP)
	}
	end()
	for i, r := range readers {
		if !r.crossing {
			balancers[i].firstEnded.Wait()
		}
		results = append(results, r.ask(r.library+" "+balancers[i].url))
	}
	return results
}

// startReadingProgram returns a function that sends a line to a program, and returns the line that it answers.
func startReadingProgram(t *testing.T, command []string) (ask func(line string) string) {
	if _, err := exec.LookPath(command[0]); err != nil && os.Getenv("CI") == "" {
		t.Skipf("needs %s: run scripts/install-tools.sh search", command[0])
	}
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = "testdata/httpclients", t.Output()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	answers := bufio.NewScanner(out)
	return func(line string) string {
		if _, err := fmt.Fprintln(in, line); err != nil || !answers.Scan() {
			t.Fatalf("%s has ended: %v", command[0], err)
		}
		return answers.Text()
	}
}

// tcpBalancer passes the connections of one client on to a node.
type tcpBalancer struct {
	url        string
	target     atomic.Pointer[string] // of new connections
	holds      atomic.Bool            // what a node sends, and the end of its stream, wait for the client's next bytes
	firstEnded sync.WaitGroup         // done when the end of the node's stream has been passed on for the first connection
}

func newTCPBalancer(t *testing.T, target string) *tcpBalancer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	b := &tcpBalancer{url: fmt.Sprintf("http://%s/v1/kv/key", l.Addr())}
	b.target.Store(&target)
	b.firstEnded.Add(1)
	go func() {
		for ended := b.firstEnded.Done; ; ended = func() {} {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go b.pass(client.(*net.TCPConn), ended)
		}
	}()
	return b
}

// pass copies in both directions until the client closes its connection.
func (b *tcpBalancer) pass(client *net.TCPConn, ended func()) {
	defer client.Close()
	node, err := net.Dial("tcp", *b.target.Load())
	if err != nil {
		ended()
		return
	}
	defer node.Close()
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	go func() {
		defer ended()
		defer client.CloseWrite()
		eachRead(node, func(data []byte) {
			if b.holds.Load() {
				<-released
			}
			_, _ = client.Write(data)
		})
	}()
	eachRead(client, func(data []byte) {
		if b.holds.Load() {
			release()
		}
		_, _ = node.Write(data)
	})
}

// eachRead calls fn with the bytes of each read from r, even of the one that fails.
func eachRead(r io.Reader, fn func([]byte)) {
	buffer := make([]byte, 4096)
	for {
		n, err := r.Read(buffer)
		fn(buffer[:n])
		if err != nil {
			return
		}
	}
}
