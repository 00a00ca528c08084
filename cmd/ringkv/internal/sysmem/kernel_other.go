//go:build !darwin

package sysmem

func fromKernel() int64 { return 0 }
