package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/internal/secret"
)

// secured is a build of ringkv whose nodes have a secret and a Redis port.
type secured struct {
	system
	cores      int         // GOMAXPROCS; 0: the default
	tls        *tls.Config // of clients
	operator   string      // the credential of the secret
	redisAddrs []string
	wide       atomic.Uint32 // see tenant
}

func (s *secured) layout(ctx context.Context, n int, dir string) ([]*node, error) {
	file := filepath.Join(dir, "cluster.secret")
	if err := os.RemoveAll(file); err != nil {
		return nil, err
	}
	if _, err := secret.Create(file); err != nil {
		return nil, err
	}
	secrets, err := secret.Read(file)
	if err != nil {
		return nil, err
	}
	s.tls, s.operator = secret.ClientTLS(secrets), secrets[0].Operator()
	nodes, err := s.system.layout(ctx, n, dir)
	if err != nil {
		return nil, err
	}
	if s.redisAddrs, err = localcluster.FreeAddrs(ctx, n); err != nil {
		return nil, err
	}
	for i, n := range nodes {
		n.command = append(n.command, "--secret-file", file, "--redis", s.redisAddrs[i])
		n.secured = s
		if s.cores > 0 {
			n.command = append([]string{"env", fmt.Sprint("GOMAXPROCS=", s.cores)}, n.command...)
		}
	}
	return nodes, nil
}

func (s *secured) settle(ctx context.Context, addrs []string) error {
	return localcluster.AwaitPlacement(ctx, s.clientConfig(addrs, s.operator))
}

func (s *secured) clientConfig(addrs []string, token string) client.Config {
	return client.Config{Nodes: addrs, TLS: s.tls, Token: token}
}

// transport returns connections over TLS that send a token with each request. Its requests may name the scheme http.
func (s *secured) transport(token string) *bearerTransport {
	return &bearerTransport{&http.Transport{TLSClientConfig: s.tls, MaxIdleConnsPerHost: 1 << 16, DisableCompression: true}, token}
}

type bearerTransport struct {
	*http.Transport
	token string
}

func (t *bearerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req.URL.Scheme = "https"
	req.Header.Set("Authorization", "Bearer "+t.token)
	return t.Transport.RoundTrip(req)
}

// createToken returns a token for the keys with a prefix, once all nodes know it.
func (s *secured) createToken(ctx context.Context, addrs []string, r api.TokenRequest) (string, error) {
	admin, err := client.New(s.clientConfig(addrs, s.operator))
	if err != nil {
		return "", err
	}
	defer func() { _ = admin.Close() }()
	token, err := admin.CreateToken(ctx, r)
	if err != nil {
		return "", err
	}
	nodes := &httpStore{addrs: addrs, transport: s.transport(token.Token)}
	defer nodes.close()
	for known := 0; known < len(addrs); known++ {
		if _, err := nodes.exchange(ctx, http.MethodGet, api.PathSelf, nil); err == nil {
			continue
		}
		known = -1
		if !sleep(ctx, probePause) {
			return "", errors.Join(fmt.Errorf("a node does not know the token %s", r.Name), context.Cause(ctx))
		}
	}
	return token.Token, nil
}
