package opscmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// nodeSecurity is what a node tells about its secrets.
type nodeSecurity struct {
	Name    string   `json:"name"`
	Mode    string   `json:"mode"`              // SecurityOff, a value of --transition, or SecurityOn; "" if the node does not tell it
	Secrets []string `json:"secrets,omitempty"` // IDs; the first one signs
	Alive   bool     `json:"alive"`
}

func securityOf(c *api.Cluster) []nodeSecurity {
	var nodes []nodeSecurity
	for _, n := range members(c) {
		node := nodeSecurity{Name: n.Name, Alive: n.Alive}
		if words := strings.Fields(n.Security); n.Alive && len(words) > 0 {
			node.Mode, node.Secrets = words[0], words[1:]
		}
		nodes = append(nodes, node)
	}
	return nodes
}

func (n *nodeSecurity) line() string {
	mode := n.Mode
	switch {
	case !n.Alive:
		mode = "does not answer"
	case mode == "":
		mode = "unknown"
	case mode == serve.TransitionAccept || mode == serve.TransitionSend:
		mode = "--transition " + mode
	}
	signs, accepts := "-", "-"
	if len(n.Secrets) > 0 {
		signs = n.Secrets[0]
		accepts = cmp.Or(strings.Join(n.Secrets[1:], " "), "-")
	}
	return strings.Join([]string{n.Name, mode, signs, accepts}, "\t")
}

// nextStep says what to do next, in one line or several. Nothing tells which of two secrets is the new one, or whether security is being
// turned on or off: then it says both.
func nextStep(nodes []nodeSecurity) []string {
	if silent := names(nodes, func(n nodeSecurity) bool { return n.Mode == "" }); silent != "" {
		return []string{"Not known of " + silent + ": each is down, or has another secret or none. Their logs say which. Fix that first."}
	}
	if steps := transitionSteps(nodes); steps != nil {
		return steps
	}
	return rotationSteps(nodes)
}

// modes are the steps from an open to a secured cluster. Nodes understand those of the step before and after.
var modes = []string{serve.SecurityOff, serve.TransitionAccept, serve.TransitionSend, serve.SecurityOn}

// flagsOf returns how to start a node in a mode.
func flagsOf(mode int) string {
	switch modes[mode] {
	case serve.SecurityOff:
		return "without --secret-file"
	case serve.SecurityOn:
		return "with --secret-file, without --transition"
	}
	return "with --secret-file and --transition " + modes[mode]
}

// transitionSteps returns the next steps of turning security on or off, nil if all nodes are secured.
func transitionSteps(nodes []nodeSecurity) []string {
	low, high := len(modes), -1
	for _, n := range nodes {
		mode := slices.Index(modes, n.Mode)
		low, high = min(low, mode), max(high, mode)
	}
	in := func(mode int) string {
		return names(nodes, func(n nodeSecurity) bool { return n.Mode == modes[mode] })
	}
	switch {
	case low < 0:
		return []string{"Some nodes run a newer build than this command: use the newer one."}
	case low == len(modes)-1:
		return nil
	case high == 0:
		return []string{"No node is secured. To turn security on, restart all nodes one by one " + flagsOf(1) + "."}
	case low == high:
		return []string{
			"To turn security on, restart all nodes one by one " + flagsOf(low+1) + "." + clientsFirst(low),
			"To turn it off, restart them " + flagsOf(low-1) + ".",
		}
	}
	return []string{
		fmt.Sprintf("To turn security on, restart %s %s.", in(low), flagsOf(low+1)),
		fmt.Sprintf("To turn it off, restart %s %s.", in(high), flagsOf(high-1)),
	}
}

// clientsFirst reminds of the clients before the last step.
func clientsFirst(mode int) string {
	if modes[mode] == serve.TransitionSend {
		return " Before that, all clients must use HTTPS with a token."
	}
	return ""
}

// rotationSteps returns the next steps of replacing a secret.
func rotationSteps(nodes []nodeSecurity) []string {
	var all, steps []string
	for _, n := range nodes {
		for _, id := range n.Secrets {
			if !slices.Contains(all, id) {
				all = append(all, id)
			}
		}
	}
	if len(all) == 1 {
		return []string{"All nodes have the same secret. Nothing is left to do."}
	}
	for _, id := range all {
		if without := names(nodes, func(n nodeSecurity) bool { return !slices.Contains(n.Secrets, id) }); without != "" {
			steps = append(steps, fmt.Sprintf("%s is missing on %s: append its line there if it is new; if it is old, delete it on the other nodes.", id, without))
		}
	}
	if steps != nil {
		return steps
	}
	signing := nodes[0].Secrets[0]
	if slices.ContainsFunc(nodes, func(n nodeSecurity) bool { return n.Secrets[0] != signing }) {
		return []string{"The nodes sign with different secrets: move the line of the new one to the top on all nodes."}
	}
	others := strings.Join(nodes[0].Secrets[1:], " and ")
	return []string{
		fmt.Sprintf("If %s is the old secret: give clients the new output of \"ringkv ca\", then move the line of %s to the top on all nodes.", signing, others),
		fmt.Sprintf("If %s is the new secret: delete the line of %s on all nodes.", signing, others),
	}
}

// names lists the nodes that match; "" if none does.
func names(nodes []nodeSecurity, match func(nodeSecurity) bool) string {
	var list []string
	for _, n := range nodes {
		if match(n) {
			list = append(list, n.Name)
		}
	}
	return strings.Join(list, ", ")
}
