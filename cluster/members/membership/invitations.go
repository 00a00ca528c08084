package membership

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
)

// invitationLasts is how long an invitation counts if no member repeats it. After that the cluster has removed the member, or is gone.
const invitationLasts = 15 * time.Second

// Invitations tells a node with an empty data directory that a cluster has a member with its name and its peer address. The node has
// then probably lost its disk. It must not form a new cluster, because the clients of the old one would find it empty, and write to it.
// Nor does it join because of an invitation: the machine may have been given to another cluster.
//
// Invitations is safe for concurrent use.
type Invitations struct {
	name string

	mu     sync.Mutex // guards latest and until
	latest transport.Invitation
	until  time.Time
}

// NewInvitations returns the Invitations of the node called name.
func NewInvitations(name string) *Invitations { return &Invitations{name: name} }

// Note records an invitation, unless it is for another name. One without a name may be for this node, so it counts.
func (v *Invitations) Note(i transport.Invitation) {
	if i.Name != "" && i.Name != v.name {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.latest, v.until = i, time.Now().Add(invitationLasts)
}

// current returns the zero Invitation if there is none.
func (v *Invitations) current() transport.Invitation {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Now().Before(v.until) {
		return v.latest
	}
	return transport.Invitation{}
}

// Cluster returns the ID of the cluster that invites this node, or "".
func (v *Invitations) Cluster() string { return v.current().Cluster }

// explain says why this node forms no cluster, and what the operator can do. It returns nil without an invitation.
func (v *Invitations) explain() error {
	i := v.current()
	if i.Cluster == "" {
		return nil
	}
	member := "a member with this node's name and address"
	if i.Name == "" {
		member = "a member at this node's address"
	}
	return fmt.Errorf("cluster %s has %s, but --join leads to none of its members. If this node is that member, start it with its data "+
		"directory, or, if the disk is lost, with --join %s and without --expect. If it is meant for a new cluster, give it another --peer port",
		i.Cluster, member, cmp.Or(i.Gossip, "set to the gossip address of a running member"))
}
