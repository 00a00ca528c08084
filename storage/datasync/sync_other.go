//go:build !linux

package datasync

import "os"

func syncYielding(f *os.File) error { return f.Sync() }
func syncBlocking(f *os.File) error { return f.Sync() }
func startWrite(*os.File)           {}
