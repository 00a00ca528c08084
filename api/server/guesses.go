package server

import (
	"hash/maphash"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

const (
	guessInterval = time.Second / 10 // one wrong token for each; more are answered with 429
	guessBurst    = 10
	guessSlots    = 4096
)

// guesses counts the wrong tokens that each address sends. Addresses share a fixed number of slots, so that strangers with many
// addresses cannot use up the memory. If two addresses share one, a wrong token may get 429 too early, which harms nobody: valid
// tokens are not counted.
type guesses struct {
	seed  maphash.Seed
	start time.Time
	// slots have the time, in nanoseconds since start, at which all guesses so far are forgotten: each adds guessInterval.
	slots [guessSlots]atomic.Int64
}

func newGuesses() *guesses { return &guesses{seed: maphash.MakeSeed(), start: time.Now()} }

func (g *guesses) slot(remoteAddr string) *atomic.Int64 {
	return &g.slots[maphash.Comparable(g.seed, clientNet(remoteAddr))%guessSlots]
}

// refuse returns the error for a request without a valid token, which is err unless its address has sent too many wrong ones. A missing
// token is no guess.
func (g *guesses) refuse(remoteAddr, credential string, err error) error {
	slot, now := g.slot(remoteAddr), int64(time.Since(g.start))
	for {
		old := slot.Load()
		next := max(old, now) + int64(guessInterval)
		if next > now+guessBurst*int64(guessInterval) {
			return &api.QuotaError{What: "wrong access tokens a second from one address", Limit: guessBurst}
		}
		if credential == "" || slot.CompareAndSwap(old, next) {
			return err
		}
	}
}

// clientNet returns the client's address from Request.RemoteAddr, and for IPv6 its /64, since one client has all addresses in that.
func clientNet(remoteAddr string) netip.Prefix {
	addr, _ := netip.ParseAddrPort(remoteAddr) // fails only in tests; the result is then the zero prefix
	ip, bits := addr.Addr().Unmap().WithZone(""), 64
	if ip.Is4() {
		bits = 32
	}
	net, _ := ip.Prefix(bits)
	return net
}

// clientAddr returns the client's IP address from Request.RemoteAddr.
func clientAddr(remoteAddr string) string {
	addr, err := netip.ParseAddrPort(remoteAddr)
	if err != nil {
		return "unknown"
	}
	return addr.Addr().Unmap().String()
}
