package server_test

import (
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestLostRoutesOfAHealthyNode(t *testing.T) {
	askNode(t, []nodeCall{
		{"GET", api.PathLost, "", 200, `{"losses":[]}`},
		{"GET", api.PathLost + "?x=1", "", 400, "query parameter"},
		{"DELETE", api.PathLost + "/1-000000000000", "", 409, "partition 1: n1 has a healthy replica"},
		{"DELETE", api.PathLost + "/2-000000000000", "", 409, `"code":"give_up_refused"`},
		{"DELETE", api.PathLost + "/all", "", 409, "names no loss"},
	})
}
