package main

import (
	"context"

	"github.com/alexedwards/scs/redisstore"
	"github.com/alexedwards/scs/v2"
	redigo "github.com/gomodule/redigo/redis"
)

func useSCS(ctx context.Context, addr string) {
	sessions := scs.New()
	sessions.Store = redisstore.New(&redigo.Pool{Dial: func() (redigo.Conn, error) { return redigo.Dial("tcp", addr) }})
	load := func(token string) context.Context { return must(sessions.Load(ctx, token)) }
	commit := func(request context.Context) string {
		token, _, err := sessions.Commit(request)
		return must(token, err)
	}

	visit := load("")
	sessions.Put(visit, "cart", "pears")
	guest := commit(visit)

	login := load(guest)
	want(sessions.RenewToken(login), nil)
	user := commit(login)
	want(sessions.GetString(load(user), "cart"), "pears")
	want(sessions.Exists(load(guest), "cart"), false)

	want(sessions.Iterate(ctx, sessions.Destroy), nil)
	want(sessions.Exists(load(user), "cart"), false)
}
