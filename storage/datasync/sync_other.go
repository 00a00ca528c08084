//go:build !linux

package datasync

import "os"

func syncData(f *os.File) error { return f.Sync() }
func startWrite(*os.File)       {}
