//go:build !unix

package main

import (
	"context"
	"io"
)

func (a *app) salvage(context.Context, []string, string, io.Writer) error { return ErrPlatform }

func (a *app) check(context.Context, string, string) error { return ErrPlatform }
