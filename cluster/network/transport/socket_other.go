//go:build !unix

package transport

import "net"

func socketOf(*net.TCPConn) nonblockingConn { return nil }
