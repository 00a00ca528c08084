package serve

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
)

// secretConfig configures how the cluster's secret protects a node.
type secretConfig struct {
	Insecure   bool
	SecretFile string // secures the cluster; empty: no TLS, and no tokens
	Transition string // TransitionAccept or TransitionSend while the cluster turns its security on or off, else empty
}

// The values of --transition. In both steps a node accepts connections with and without encryption.
const (
	TransitionAccept = "accept" // the node sends without encryption
	TransitionSend   = "send"   // the node encrypts what it sends
)

// api.Node.Security begins with one of these, or with a value of --transition.
const (
	SecurityOff = "off"
	SecurityOn  = "on"
)

func (c *secretConfig) flags(fs *pflag.FlagSet) {
	fs.BoolVar(&c.Insecure, "insecure", false, "allow addresses other than loopback without --secret-file")
	fs.StringVar(&c.SecretFile, "secret-file", "", "file with the cluster's secret, the same on all nodes; turns on TLS, and every request then needs a credential (default: the credential cluster.secret of a systemd unit, if there is one)")
	fs.StringVar(&c.Transition, "transition", "", "accept or send, while a running cluster turns --secret-file on or off; both modes also accept connections without TLS and "+
		"tokens; only send uses TLS to other nodes")
}

func (c *secretConfig) check() error {
	switch {
	case c.Transition == "":
		return nil
	case c.Transition != TransitionAccept && c.Transition != TransitionSend:
		return fmt.Errorf("--transition %q: want accept or send; leave it out when all nodes have run with send", c.Transition)
	case c.SecretFile == "":
		return errors.New("--transition needs --secret-file: it turns the use of that file on or off")
	}
	return nil
}
