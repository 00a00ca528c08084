package server

import "github.com/ringkv/ringkv/txn/service"

// These are not in capabilities.go, since the server does not import the service.
var (
	_ itemReader   = (*service.Service)(nil)
	_ metricSource = (*service.Service)(nil)
)
