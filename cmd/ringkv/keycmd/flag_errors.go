package keycmd

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

const misfitRemedy = "Correct such records, or give the field the type that its values have"

// inTermsOfFlags makes an error about a member of a request one about the flag of cmd that has set it. Other errors stay as they are.
func inTermsOfFlags(cmd *cobra.Command, err error) error {
	if errors.Is(err, api.ErrUpgradePending) { // it may wrap the refusal of a member by a node of 0.9.0, which is no wrong usage
		return &cli.CodedError{Code: cli.ExitError, Err: err}
	}
	if e, ok := errors.AsType[*api.MisfitsError](err); ok {
		problem := api.NewProblem(e, false)
		problem.Detail = e.String() + ". " + misfitRemedy + `, such as /price:decimal for "19.90". Without a type, ` +
			"a field is text, or in --of a number. For a result without misfits, add --on-misfits report"
		return problem
	}
	if e, ok := errors.AsType[*api.InvalidError](err); ok && flagOf(cmd, e.Where) != "" {
		return cli.UsageError(cmd, &api.InvalidError{Where: flagOf(cmd, e.Where), Detail: e.Detail})
	}
	if e, ok := errors.AsType[*fieldindex.InputError](err); ok && flagOf(cmd, e.Where) != "" {
		return cli.UsageError(cmd, &api.InvalidError{Where: flagOf(cmd, e.Where), Detail: e.Detail})
	}
	if e, ok := errors.AsType[*api.LimitError](err); ok && flagOf(cmd, e.What) != "" {
		return cli.UsageError(cmd, &api.LimitError{What: flagOf(cmd, e.What), Limit: e.Limit, Actual: e.Actual, Unit: e.Unit})
	}
	return err
}

// flagOf returns the flag for a JSON Pointer into a request, such as --group-by for /group_by/1/field. It is "" if cmd has none.
func flagOf(cmd *cobra.Command, pointer string) string {
	rest, isPointer := strings.CutPrefix(pointer, "/")
	member, _, _ := strings.Cut(rest, "/")
	name := strings.NewReplacer("_b64", "", "_", "-", "fields", "field").Replace(member)
	if !isPointer || cmd.Flags().Lookup(name) == nil {
		return ""
	}
	return "--" + name
}
