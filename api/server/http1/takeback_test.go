package http1_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

const (
	otherRequest  = "GET /other HTTP/1.1\r\nHost: x\r\n\r\n"
	simpleRequest = "GET /simple HTTP/1.1\r\nHost: x\r\n\r\n"
	takeBackAfter = 8
)

// almostBack returns a connection that net/http serves, and that the next simple request takes back.
func almostBack(t *testing.T, n *node) (net.Conn, *bufio.Reader) {
	t.Helper()
	conn := n.dial(t)
	in := bufio.NewReader(conn)
	send(t, conn, in, "GET", otherRequest)
	for range takeBackAfter - 1 {
		send(t, conn, in, "GET", simpleRequest)
	}
	return conn, in
}

// TestTakeBack: a connection returns from net/http after some simple requests in a row, again and again.
func TestTakeBack(t *testing.T) {
	for _, start := range []start{startHTTP1, secured(startHTTP1)} {
		n := start(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, map[bool]string{true: "h", false: "n"}[servedHere(w)])
		}, nil)
		conn := n.dial(t)
		in := bufio.NewReader(conn)
		const kinds, want = "ssossssssssssosssssssossssssssso", "hhnnnnnnnnhhhnnnnnnnnnnnnnnnnhhn"
		got := ""
		for _, kind := range kinds {
			_, server := send(t, conn, in, "GET", map[rune]string{'s': simpleRequest, 'o': otherRequest}[kind])
			got += server
		}
		if got != want {
			t.Errorf("requests %s\nserved   %s\nwant     %s", kinds, got, want)
		}
	}
}

// TestTakeBackSameAsNetHTTP sends every text at the moment at which it may take the connection back, alone and with more behind it.
func TestTakeBackSameAsNetHTTP(t *testing.T) {
	for _, starts := range [][2]start{{startHTTP1, startNetHTTP}, {secured(startHTTP1), secured(startNetHTTP)}} {
		var here atomic.Bool
		own := starts[0](t, func(w http.ResponseWriter, r *http.Request) {
			if servedHere(w) {
				here.Store(true)
			}
			describe(w, r)
		}, nil)
		plain := starts[1](t, describe, nil)
		answers := func(n *node, text string) string {
			conn, in := almostBack(t, n)
			defer conn.Close()
			return restOf(conn, in, text)
		}
		for _, c := range requests {
			for _, behind := range []string{"", "\r\n" + simpleRequest, strings.Repeat(simpleRequest, 20)} {
				if !c.simple && behind != "" {
					continue
				}
				here.Store(false)
				if got, want := answers(own, c.text+behind), answers(plain, c.text+behind); got != want {
					t.Errorf("%s, then %.40q, is answered with\n%s\nwhere net/http says\n%s", c.name, behind, got, want)
				}
				if c.simple && !here.Load() {
					t.Errorf("%s did not take the connection back", c.name)
				}
			}
		}
	}
}

// TestTakeBackSeesClientLeave: the request that takes a connection back is canceled when its client disconnects.
func TestTakeBackSeesClientLeave(t *testing.T) {
	for _, start := range []start{startHTTP1, secured(startHTTP1)} {
		waiting, canceled := make(chan bool), make(chan struct{})
		n := start(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				waiting <- servedHere(w)
				<-r.Context().Done()
				close(canceled)
			}
		}, nil)
		conn, _ := almostBack(t, n)
		if _, err := io.WriteString(conn, "DELETE /simple HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if !<-waiting {
			t.Error("net/http serves the request")
		}
		conn.Close()
		<-canceled
	}
}

// TestTakeBackBacksOff: requests that look simple only after net/http has parsed them take a connection back ever more rarely.
func TestTakeBackBacksOff(t *testing.T) {
	n := startHTTP1(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, servedHere(w)) }, nil)
	conn := n.dial(t)
	in := bufio.NewReader(conn)
	var back []int
	for i := 1; i <= 130; i++ {
		if _, here := send(t, conn, in, "GET", "GET /simple HTTP/1.1\r\nHost: x\r\nConnection: TE\r\n\r\n"); here == "true" {
			back = append(back, i)
		}
	}
	if want := []int{8, 24, 56, 120}; !slices.Equal(back, want) {
		t.Errorf("taken back with the requests %v, want %v", back, want)
	}
}

// TestShutdownDuringTakeBack: the request that takes a connection back is answered, and the connection ends after it.
func TestShutdownDuringTakeBack(t *testing.T) {
	waiting, stopped := make(chan bool), make(chan struct{})
	n := startHTTP1(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			waiting <- servedHere(w)
			<-stopped
		}
	}, nil)
	conn, in := almostBack(t, n)
	go func() {
		defer close(stopped)
		if here, err := <-waiting, n.shutdown(t.Context()); !here || err != nil {
			t.Errorf("taken back: %t, shutdown: %v", here, err)
		}
	}()
	resp, _ := send(t, conn, in, "DELETE", "DELETE /simple HTTP/1.1\r\nHost: x\r\n\r\n")
	if _, err := in.ReadByte(); resp.StatusCode != http.StatusOK || !resp.Close || err != io.EOF {
		t.Errorf("status %d, Connection: close %t, then %v", resp.StatusCode, resp.Close, err)
	}
}
