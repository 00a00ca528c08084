//go:build unix

package wholetest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/secret"
)

// rawWrite is a way to write the value 1 to a key, in the bytes of a client that uses no SDK.
type rawWrite struct {
	name    string
	port    string
	replies int
	text    func(key, header string) string // header has further lines for HTTP
}

const httpPort = "8080"

func rawHTTP(method, target, header, body string) string {
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n%s\r\n%s", method, target, len(body), header, body)
}

func rawRedis(args ...string) string {
	text := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	return text
}

func rawWrites() []rawWrite {
	put := func(key, header string) string { return rawHTTP("PUT", "/v1/kv/"+key, header, "1") }
	txn := func(key string) string {
		return fmt.Sprintf(`{"then":[{"op":"put","key":%q,"value":"1"},{"op":"delete","key":"%s/other"}]}`, key, key)
	}
	redis := func(commands ...string) func(key, _ string) string {
		return func(key, _ string) (text string) {
			for _, command := range commands {
				text += rawRedis(strings.Split(strings.ReplaceAll(command, "$", key), "|")...)
			}
			return text
		}
	}
	return []rawWrite{
		{"put", httpPort, 1, put},
		{"put that ends its connection", httpPort, 1, func(key, h string) string { return put(key, h+"Connection: close\r\n") }},
		{"put with an idempotency key", httpPort, 1, func(key, h string) string { return put(key, h+"Idempotency-Key: "+key+"\r\n") }},
		{"put behind a get", httpPort, 2, func(key, h string) string { return rawHTTP("GET", "/v1/ring", h, "") + put(key, h) }},
		{"transaction", httpPort, 1, func(key, h string) string { return rawHTTP("POST", "/v1/txn", h, txn(key)) }},
		{"batch", httpPort, 1, func(key, h string) string {
			return rawHTTP("POST", "/v1/batch", h, fmt.Sprintf(`{"ops":[{"op":"put","key":%q,"value":"1"}]}`, key))
		}},
		{"batch of transactions", httpPort, 1, func(key, h string) string {
			return rawHTTP("POST", "/v1/batch/txn", h, `{"txns":[{"txn":`+txn(key)+`}]}`)
		}},
		{"SET", redisPort, 1, redis("SET|$|1")},
		{"INCR behind a PING", redisPort, 2, redis("PING", "INCR|$")},
		{"APPEND", redisPort, 1, redis("APPEND|$|1")},
		{"EXEC", redisPort, 3, redis("MULTI", "SET|$|1", "EXEC")},
		{"script", redisPort, 1, redis("EVAL|return redis.call('SET', KEYS[1], '1')|1|$")},
	}
}

// rawClient is a connection to a node, with the operator's credential.
type rawClient struct {
	net.Conn
	socket net.Conn // below TLS
	in     *bufio.Reader
	port   string
	header string
}

func (w *world) dialRaw(n *node, port string) (*rawClient, error) {
	socket, err := w.desk.Dial(w.t.Context(), n.addr(port))
	if err != nil {
		return nil, err
	}
	_ = socket.SetDeadline(time.Now().Add(5 * time.Minute))
	c := &rawClient{Conn: socket, socket: socket, port: port}
	if w.shape.tls {
		c.Conn = tls.Client(socket, secret.ClientTLS([]secret.Secret{w.secret}))
		c.header = "Authorization: Bearer " + w.secret.Operator() + "\r\n"
	}
	c.in = bufio.NewReader(c.Conn)
	switch {
	case !w.shape.tls:
		return c, nil
	case port == redisPort:
		c.send(rawRedis("AUTH", w.secret.Operator()))
	default:
		c.send(rawHTTP("GET", "/v1/ring", c.header, ""))
	}
	_, err = c.read(1)
	return c, err
}

// send ignores errors: the next read fails too.
func (c *rawClient) send(text string) { _, _ = io.WriteString(c.Conn, text) }

// closeSending closes the sending direction, with TLS after the alert that says so.
func (c *rawClient) closeSending() {
	for _, conn := range []net.Conn{c.Conn, c.socket} {
		_ = conn.(interface{ CloseWrite() error }).CloseWrite()
	}
}

// read returns the last of n replies: the status and the body of HTTP, or the first line of Redis.
func (c *rawClient) read(n int) (last string, err error) {
	for ; n > 0 && err == nil; n-- {
		if c.port == redisPort {
			last, err = c.in.ReadString('\n')
		} else {
			last, err = c.readHTTP()
		}
	}
	return last, err
}

func (c *rawClient) readHTTP() (string, error) {
	resp, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, body), err
}

// isLateRefusal reports whether a reply says that the write was aborted because its client had closed the connection.
func isLateRefusal(reply string) bool {
	aborted := strings.HasPrefix(reply, "-ABORTED ") || strings.Contains(reply, `"outcome":"aborted"`)
	return aborted && strings.Contains(reply, "the client closed its connection")
}
