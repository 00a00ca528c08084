//go:build !unix

package datacmd

import (
	"context"
	"io"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) salvage(context.Context, []string, string, io.Writer) (bool, error) {
	return false, cli.ErrPlatform
}

func (a *app) check(context.Context, string, string) error { return cli.ErrPlatform }
