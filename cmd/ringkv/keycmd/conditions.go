package keycmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// conditions are the flags that put and delete share.
type conditions struct {
	ifMatch  []string
	ifExists bool
}

func (c *conditions) flags(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&c.ifMatch, "if-match", nil, "write only if the key has this version; with several, one of them")
	cmd.Flags().BoolVar(&c.ifExists, "if-exists", false, "write only if the key exists")
}

// option returns the condition of the flags, or nil if there is none.
func (c *conditions) option() (*client.Condition, error) {
	switch {
	case len(c.ifMatch) > 0 && c.ifExists:
		return nil, errors.New("--if-exists excludes --if-match")
	case c.ifExists:
		return new(client.IfExists()), nil
	case len(c.ifMatch) == 0:
		return nil, nil //nolint:nilnil // no condition is no error
	}
	versions := make([]api.Version, len(c.ifMatch))
	for i, s := range c.ifMatch {
		v, ok := api.ParseOpaqueTag(s)
		if !ok {
			return nil, fmt.Errorf("--if-match %q: must be a positive integer", s)
		}
		versions[i] = v
	}
	return new(client.IfMatch(versions...)), nil
}
