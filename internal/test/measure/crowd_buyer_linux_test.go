package measure

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// buyerPatience is how long a buyer waits for an answer.
const buyerPatience = api.DefaultTxnTimeout + time.Second

// buyer is one client of a crowd, with one connection to one node. It shares the cores with the nodes, so it writes HTTP and RESP itself.
// It repeats nothing. Its errors are client.ErrUnknownOutcome unless nothing has happened.
type buyer struct {
	crowd  context.Context // ends with the measured time
	node   *fleet.Node
	prefix string // of its keys

	conn          net.Conn
	in            *bufio.Reader
	request, body []byte // reused
	sdk           *client.Client
}

func (b *buyer) key(kind string, i int) string { return b.prefix + kind + "/" + strconv.Itoa(i) }

func (b *buyer) ownClient() (_ *client.Client, err error) {
	if b.sdk == nil {
		b.sdk, err = b.node.Connect(client.Config{})
	}
	return b.sdk, err
}

func (b *buyer) close() {
	if b.conn != nil {
		b.conn.Close()
	}
	if b.sdk != nil {
		b.sdk.Close()
	}
	b.conn, b.sdk = nil, nil
}

// broken closes a connection that has failed during a request.
func (b *buyer) broken(err error) error {
	b.close()
	return unknown(err.Error())
}

func unknown(why string) error { return fmt.Errorf("%w: %s", client.ErrUnknownOutcome, why) }

// write sends b.request.
func (b *buyer) write(addr string) (err error) {
	if b.conn == nil {
		if b.conn, err = net.DialTimeout("tcp", addr, buyerPatience); err != nil {
			return err
		}
		b.in = bufio.NewReader(b.conn)
	}
	b.conn.SetDeadline(time.Now().Add(buyerPatience))
	if _, err := b.conn.Write(b.request); err != nil {
		return b.broken(err)
	}
	return nil
}

func (b *buyer) transact(idempotent bool, ops []api.TxnOp) error {
	b.body = (&api.Txn{Then: ops}).AppendJSON(b.body[:0])
	b.request = fmt.Appendf(b.request[:0], "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n", api.PathTxn, b.node.HTTP)
	if idempotent {
		b.request = fmt.Appendf(b.request, "Idempotency-Key: %x\r\n", rand.Uint64())
	}
	b.request = fmt.Appendf(b.request, "Content-Length: %d\r\n\r\n%s", len(b.body), b.body)
	if err := b.write(b.node.HTTP); err != nil {
		return err
	}
	resp, err := http.ReadResponse(b.in, nil)
	if err != nil {
		return b.broken(err)
	}
	if resp.Close {
		defer b.close()
	}
	switch answer, err := io.ReadAll(resp.Body); {
	case err != nil:
		return b.broken(err)
	case resp.StatusCode == http.StatusOK:
		return nil
	case bytes.Contains(answer, []byte(`"outcome":"unknown"`)):
		return unknown(string(answer))
	default:
		return errors.New(string(answer))
	}
}

// redis sends commands at once, and returns the last error among the replies. No reply may have a bulk string.
func (b *buyer) redis(commands [][]string) (refusal error) {
	b.request = b.request[:0]
	for _, args := range commands {
		b.request = fmt.Appendf(b.request, "*%d\r\n", len(args))
		for _, arg := range args {
			b.request = fmt.Appendf(b.request, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if err := b.write(b.node.Redis); err != nil {
		return err
	}
	for lines := len(commands); lines > 0; lines-- {
		switch line, err := b.in.ReadSlice('\n'); {
		case err != nil:
			return b.broken(err)
		case bytes.HasPrefix(line, []byte("-UNKNOWN")):
			refusal = unknown(string(line))
		case line[0] == '-':
			refusal = errors.New(string(line))
		case line[0] == '*':
			elements, _ := strconv.Atoi(string(bytes.TrimSpace(line[1:])))
			lines += elements
		}
	}
	return refusal
}
