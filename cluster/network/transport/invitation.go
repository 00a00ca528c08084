package transport

import (
	"net/http"
	"net/url"

	"github.com/ringkv/ringkv/ring"
)

// headerInvitation in a handshake has the fields Name and Gossip of an Invitation, encoded as the query of a URL.
const headerInvitation = "Ringkv-Invitation"

// Invitation is what a node without a cluster learns from a handshake: a cluster has a member at this node's peer address. Members dial
// each other for as long as they are members, so the invitation is repeated about once a second.
//
// Name and Gossip are empty if the dialer runs release 0.8.0 or an earlier one.
type Invitation struct {
	Cluster string // the ID of the dialer's cluster
	Name    string // the name of the member that the dialer expects
	Gossip  string // the gossip address of the dialer
}

func (t *Transport) addInvitation(h http.Header, to ring.NodeID) {
	if t.cfg.Invite != nil {
		name, gossip := t.cfg.Invite(to)
		h.Set(headerInvitation, url.Values{"name": {name}, "gossip": {gossip}}.Encode())
	}
}

func (t *Transport) reportInvitation(h http.Header) {
	if t.cfg.OnInvitation != nil {
		fields, _ := url.ParseQuery(h.Get(headerInvitation)) // a malformed field counts as missing
		t.cfg.OnInvitation(Invitation{Cluster: h.Get(headerCluster), Name: fields.Get("name"), Gossip: fields.Get("gossip")})
	}
}
