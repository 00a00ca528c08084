//go:build !darwin

package serve

func fromKernel() int64 { return 0 }
