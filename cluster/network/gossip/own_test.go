package gossip

import (
	"net"
	"strings"
	"testing"
)

func TestPickOwn(t *testing.T) {
	local := []net.Addr{
		&net.IPNet{IP: net.ParseIP("10.0.0.3"), Mask: net.CIDRMask(24, 32)}, &net.IPNet{IP: net.ParseIP("fd00::3"), Mask: net.CIDRMask(64, 128)},
	}
	for found, want := range map[string]string{
		"10.0.0.2 10.0.0.3 10.0.0.4": "10.0.0.3", // containers with one name
		"fd00::2 fd00::3":            "fd00::3",
		"fd00::3 192.0.2.1":          "192.0.2.1", // behind a router
		"192.0.2.1 192.0.2.2":        "192.0.2.1",
		"127.0.1.1 10.0.0.3":         "127.0.1.1", // the other ports listen on the first one too
	} {
		var ips []net.IP
		for ip := range strings.FieldsSeq(found) {
			ips = append(ips, net.ParseIP(ip))
		}
		if got := pickOwn(ips, local).String(); got != want {
			t.Errorf("of %s: %s, want %s", found, got, want)
		}
	}
}
