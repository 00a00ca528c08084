package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/internal/units"
)

// acceptUnits makes all durations and sizes among the flags of cmd and its subcommands take the forms of package units. A size is an
// integer with "bytes" or "value-size" in its name.
func acceptUnits(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Value.Type() == "duration":
			f.Value = durationValue{f.Value}
		case IsInteger(f) && (strings.Contains(f.Name, "bytes") || f.Name == "value-size"):
			f.Value = sizeValue{f.Value, strings.HasSuffix(f.Name, "per-second")}
		}
	})
	for _, c := range cmd.Commands() {
		acceptUnits(c)
	}
}

type durationValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v durationValue) Set(text string) error {
	d, err := units.Duration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// inBits matches the end of a rate as it is written for networks: 100Mb/s.
var inBits = regexp.MustCompile(`[KMGT]b$`)

type sizeValue struct {
	pflag.Value
	rate bool // it may end in /s
}

// Set implements pflag.Value.
func (v sizeValue) Set(text string) error {
	if v.rate {
		text = strings.TrimSuffix(text, "/s")
		if inBits.MatchString(text) {
			return errors.New("a small b may mean bits: write the rate in bytes, with a capital B. 100 Mbit/s are 12.5MB/s")
		}
	}
	n, err := units.Bytes(text)
	if err == nil {
		return v.Value.Set(strconv.FormatInt(n, 10))
	}
	if v.Value.Set(text) == nil { // such as 1_000, or a negative number
		return nil
	}
	return err
}

// showUnits makes the help show default sizes in MiB, and no defaults that are 0 or an empty list.
func showUnits(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			_, isSize := f.Value.(sizeValue)
			if n, _ := strconv.ParseInt(f.DefValue, 10, 64); isSize && n > 0 && n%(1<<20) == 0 {
				f.DefValue = fmt.Sprintf("%dMiB", n>>20)
			} else if f.DefValue == "0s" {
				f.DefValue = "0"
			} else if _, checked := f.Value.(checkedValue); checked && f.DefValue == "[]" {
				f.DefValue = ""
			}
		})
		return usage(cmd)
	})
}

// IsInteger reports whether the value of f is a whole number.
func IsInteger(f *pflag.Flag) bool { return f.Value.Type() == "int" || f.Value.Type() == "int64" }

// IntegerValue makes a flag read decimal numbers: 010 is ten and not octal.
type IntegerValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v IntegerValue) Set(text string) error {
	n, err := strconv.ParseInt(strings.ReplaceAll(text, "_", ""), 10, 64)
	if err == nil {
		text = strconv.FormatInt(n, 10)
	}
	switch {
	case v.Value.Set(text) == nil:
		return nil
	case errors.Is(err, strconv.ErrSyntax):
		return errors.New("want a whole number without a unit")
	}
	return errors.New("the number is out of range")
}
