package measure

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// crowdLoad is a request that all clients repeat. Its keys are NAME/KIND/NUMBER, and all its values are numbers.
type crowdLoad struct {
	name   string
	effect map[string]int // what a commit adds to the sum of each kind of keys
	send   func(*buyer) error
}

// soldOut is the lowest stock. A stock begins absent, which counts as 0, so no load needs keys to be written first.
const soldOut = -1_000_000_000

// distinct returns count different numbers below n, in random order.
func distinct(count, n int) (numbers []int) {
	for len(numbers) < count {
		if i := rand.N(n); !slices.Contains(numbers, i) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// orders take one each from the stocks of some articles, charge one of 100,000 wallets, and write a new key.
func orders(items, articles int, idempotent bool) crowdLoad {
	effect := map[string]int{"stock": -items, "wallet": -1, "order": 1}
	return crowdLoad{fmt.Sprintf("orders-%d-of-%d", items, articles), effect, func(b *buyer) error {
		ops := make([]api.TxnOp, 0, items+2)
		for _, i := range distinct(items, articles) {
			ops = append(ops, api.TxnOp{Kind: api.OpAdd, Key: []byte(b.key("stock", i)), By: -1, Min: new(int64(soldOut))})
		}
		return b.transact(idempotent, append(ops,
			api.TxnOp{Kind: api.OpAdd, Key: []byte(b.key("wallet", rand.N(100_000))), By: -1},
			api.TxnOp{Kind: api.OpPut, Key: []byte(b.key("order", rand.Int())), Value: []byte("1")}))
	}}
}

func transfers(accounts int) crowdLoad {
	return crowdLoad{fmt.Sprint("transfers-", accounts), map[string]int{"account": 0}, func(b *buyer) error {
		pair := distinct(2, accounts)
		return b.transact(false, []api.TxnOp{
			{Kind: api.OpAdd, Key: []byte(b.key("account", pair[0])), By: -1},
			{Kind: api.OpAdd, Key: []byte(b.key("account", pair[1])), By: 1},
		})
	}}
}

// readThenWrite increments two of so many keys, or the only one, by Client.Txn. Without a shared client, each buyer has its own.
func readThenWrite(keys int, shared *client.Client) crowdLoad {
	name, written := "shared-client", min(2, keys)
	if shared == nil {
		name = "own-clients"
	}
	return crowdLoad{name, map[string]int{"account": written}, func(b *buyer) (err error) {
		c := shared
		if c == nil {
			if c, err = b.ownClient(); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), *crowdDeadline)
		defer cancel()
		defer context.AfterFunc(b.crowd, cancel)() // the SDK must not see the deadline of the crowd
		accounts := distinct(written, keys)
		return c.Txn(ctx, func(tx *client.Tx) error {
			for _, i := range accounts {
				value, err := tx.Get(ctx, b.key("account", i))
				if err != nil {
					return err
				}
				n, _ := strconv.Atoi(string(value)) // 0 if absent
				tx.Put(b.key("account", i), []byte(strconv.Itoa(n+1)))
			}
			return nil
		})
	}}
}

func salesByMulti() crowdLoad {
	return crowdLoad{"multi", map[string]int{"stock": -1, "order": 1}, func(b *buyer) error {
		return b.redis([][]string{{"MULTI"}, {"DECR", b.key("stock", 0)}, {"SET", b.key("order", rand.Int()), "1"}, {"EXEC"}})
	}}
}

func salesByScript() crowdLoad {
	const script = `
		if tonumber(redis.call("GET", KEYS[1]) or 0) <= tonumber(ARGV[1]) then return redis.error_reply("sold out") end
		redis.call("DECR", KEYS[1])
		redis.call("SET", KEYS[2], "1")
		return 1`
	return crowdLoad{"script", map[string]int{"stock": -1, "order": 1}, func(b *buyer) error {
		return b.redis([][]string{{"EVAL", script, "2", b.key("stock", 0), b.key("order", rand.Int()), strconv.Itoa(soldOut)}})
	}}
}
