// Bookings of a room that never overlap, however many people book at once.
//
//	go run ./recipes/rooms 7 Ada 2027-03-01T09:00 2027-03-01T11:00    # books room 7
//	go run ./recipes/rooms 7 Bob 2027-03-01T10:30 2027-03-01T12:00    # is refused
//
// A booking is the key rooms/{ROOM}/END with the value "START NAME". Bookings do not overlap, so of those that end after a new one
// starts, the first starts soonest. A transaction lists that one. It runs again if another booking gets in between.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// layout has a fixed width, so that the order of keys is that of their times.
const layout = "2006-01-02T15:04"

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: rooms ROOM NAME START END")
	}
	sortable := func(text string) string {
		t, err := time.Parse(layout, text)
		if err != nil {
			log.Fatal(err)
		}
		return t.Format(layout)
	}
	room, name, start, end := os.Args[1], os.Args[2], sortable(os.Args[3]), sortable(os.Args[4])
	if end <= start {
		log.Fatal("a booking must end after it starts")
	}
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	booked, err := book(context.Background(), c, room, name, start, end)
	switch {
	case err != nil:
		log.Fatal(err)
	case booked:
		fmt.Println("room", room, "is booked for", name)
	default:
		fmt.Println("room", room, "is taken")
	}
}

// book reports whether name has the room from start to end now, perhaps since before a restart.
func book(ctx context.Context, c *client.Client, room, name, start, end string) (booked bool, err error) {
	prefix := "rooms/{" + room + "}/" // the tag keeps a room's bookings in one partition, as a range needs
	key, value := prefix+end, start+" "+name
	err = c.Txn(ctx, func(tx *client.Tx) error {
		next, err := tx.List(ctx, client.Range{Prefix: prefix, Start: prefix + start + "\x00"}, 1)
		if err != nil {
			return err
		}
		if len(next) == 1 {
			if itsStart, _, _ := strings.Cut(string(next[0].Value), " "); itsStart < end {
				booked = next[0].Key == key && string(next[0].Value) == value
				return nil
			}
		}
		tx.Put(key, []byte(value))
		booked = true
		return nil
	}, client.ExactlyOnce())
	return booked, err
}
