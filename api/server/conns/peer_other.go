//go:build !linux && !darwin

package conns

import "github.com/ringkv/ringkv/internal/network"

// kernelState knows of no close on this system.
func (*Open) kernelState(int) network.PeerState { return network.PeerState{} }
