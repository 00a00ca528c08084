package client_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

func Example() {
	cluster := clienttest.New(3) // in earnest: nodes that run elsewhere
	defer cluster.Close()
	ctx := context.Background()

	c, err := client.New(client.Config{Nodes: cluster.Addrs()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = c.Close() }()

	if _, err := c.Put(ctx, "greeting", []byte("hello")); err != nil {
		fmt.Println(err)
		return
	}
	item, err := c.Get(ctx, "greeting")
	fmt.Printf("%s (version %d) %v\n", item.Value, item.Version, err)

	_, err = c.Get(ctx, "nothing")
	fmt.Println(errors.Is(err, client.ErrNotFound))
	// Output:
	// hello (version 1) <nil>
	// true
}

// This example changes a value: it reads the value, and writes it on condition that it is unchanged. Because of the condition,
// it can also be retried safely after an unknown outcome.
func ExampleIfMatch() {
	cluster := clienttest.New(3)
	defer cluster.Close()
	c, _ := client.New(client.Config{Nodes: cluster.Addrs()})
	defer func() { _ = c.Close() }()
	ctx := context.Background()
	_, _ = c.Put(ctx, "motto", []byte("slow"))

	amend := func(version api.Version) error {
		_, err := c.Put(ctx, "motto", []byte("slow and steady"), client.IfMatch(version))
		return err
	}
	item, _ := c.Get(ctx, "motto")
	fmt.Println(amend(item.Version))

	var changed *api.ConditionError
	if err := amend(item.Version); errors.As(err, &changed) {
		fmt.Println("meanwhile at version", changed.Version)
	}
	// Output:
	// <nil>
	// meanwhile at version 2
}

func ExampleClient_List() {
	cluster := clienttest.New(3)
	defer cluster.Close()
	c, _ := client.New(client.Config{Nodes: cluster.Addrs()})
	defer func() { _ = c.Close() }()
	ctx := context.Background()
	for _, key := range []string{"user/2", "user/1", "video/1"} {
		_, _ = c.Put(ctx, key, []byte("value of "+key))
	}

	for item, err := range c.List(ctx, client.ListOptions{Prefix: "user/"}) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%s: %s\n", item.Key, item.Value)
	}
	// Output:
	// user/1: value of user/1
	// user/2: value of user/2
}

// This transaction does not read. It moves money if the account has enough, and the key of the payment ensures that it is applied only
// once. A refusal is stored in that key before it is reported, so that a delayed earlier attempt cannot take the money afterwards.
func ExampleClient_Transact() {
	cluster := clienttest.New(3)
	defer cluster.Close()
	c, _ := client.New(client.Config{Nodes: cluster.Addrs()})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	pay := func(payment string) (string, error) {
		_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).
			IfAbsent(payment).
			Add("acct/1", -100, client.AtLeast(0)).
			Add("acct/2", 100).
			Put(payment, []byte("paid")))
		if errors.Is(err, client.ErrConditionFailed) {
			_, err = c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfAbsent(payment).Put(payment, []byte("declined")).Else())
		}
		if err != nil {
			return "pending", err
		}
		outcome, err := c.Get(ctx, payment)
		return string(outcome.Value), err
	}

	fmt.Println(pay("tx/8"))
	_, _ = c.Put(ctx, "acct/1", []byte("250"))
	for _, payment := range []string{"tx/8", "tx/9", "tx/9"} {
		fmt.Println(pay(payment))
	}
	balance, _ := c.Get(ctx, "acct/1")
	fmt.Printf("%s is left\n", balance.Value)
	// Output:
	// declined <nil>
	// declined <nil>
	// paid <nil>
	// paid <nil>
	// 150 is left
}

// This transaction reads, computes and writes. The client runs the function again if another client has changed what it read.
func ExampleClient_Txn() {
	cluster := clienttest.New(3)
	defer cluster.Close()
	c, _ := client.New(client.Config{Nodes: cluster.Addrs()})
	defer func() { _ = c.Close() }()
	ctx := context.Background()
	_, _ = c.Put(ctx, "parcel/7", []byte("Hamburg"))

	err := c.Txn(ctx, func(tx *client.Tx) error {
		place, err := tx.Get(ctx, "parcel/7")
		if err != nil {
			return err
		}
		tx.Put("parcel/7", []byte("Bremen"))
		tx.Delete("shelf/" + string(place) + "/7")
		tx.Put("shelf/Bremen/7", nil)
		return nil
	}, client.ExactlyOnce())
	fmt.Println(err)

	item, _ := c.Get(ctx, "parcel/7")
	fmt.Printf("%s\n", item.Value)
	// Output:
	// <nil>
	// Bremen
}

func ExampleClient_Update() {
	cluster := clienttest.New(3)
	defer cluster.Close()
	c, _ := client.New(client.Config{Nodes: cluster.Addrs()})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	for _, guest := range []string{"Ada", "Grace"} {
		_ = c.Update(ctx, "guests", func(old []byte) ([]byte, error) {
			return append(old, guest+"\n"...), nil
		})
	}
	item, _ := c.Get(ctx, "guests")
	fmt.Printf("%s", item.Value)
	// Output:
	// Ada
	// Grace
}

// This example settles the delivered shipments by carrier. The prices are strings, which the type decimal sums exactly.
func ExampleClient_Totals() {
	cluster := clienttest.New(3)
	defer cluster.Close()
	c, _ := client.New(client.Config{Nodes: cluster.Addrs()})
	defer func() { _ = c.Close() }()
	ctx := context.Background()
	_, _ = c.Put(ctx, "ship/1", []byte(`{"carrier":"dhl","state":"delivered","price":"120.00"}`))
	_, _ = c.Put(ctx, "ship/2", []byte(`{"carrier":"dhl","state":"delivered","price":"-19.90"}`))
	_, _ = c.Put(ctx, "ship/3", []byte(`{"carrier":"ups","state":"delivered","price":"35.50"}`))
	_, _ = c.Put(ctx, "ship/4", []byte(`{"carrier":"ups","state":"lost","price":"99.00"}`))

	totals, err := c.Totals(ctx, client.TotalsOptions{
		Prefix:  "ship/",
		Where:   []client.Filter{client.In("/state", "delivered")},
		GroupBy: []string{"/carrier"},
		Of:      []string{"/price:decimal"},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, g := range totals.Groups {
		fmt.Println(g.By[0], g.Count, g.Of[0].Sum)
	}
	// Output:
	// dhl 2 100.1
	// ups 1 35.5
}
