//go:build !unix

package conns

import "math"

// MaxFiles returns the limit of open files; there is none on this system.
func MaxFiles() int { return math.MaxInt }
