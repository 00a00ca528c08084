//go:build !darwin

package syslimit

func fromKernel() int64 { return 0 }
