package datacmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cluster/backup/liverestore"
)

// groupRulesHelp is a part of the help of restore and import.
const groupRulesHelp = `The command creates no consumer group. It leaves out the positions, the effects
and the absent journals of the cluster's groups, writes everything else, and
then exits with 4. "ringkv group rollback" returns a group to an earlier point.
--ignore-groups admits effects and absent journals. A group then handles such a
journal from entry 1.

It changes no counter of a journal, and replaces no entry, even with
--overwrite. It adds absent entries to a journal that has the same id, no lower
counter and no differing entry. It names other existing journals, and exits
with 4.`

// groupFlags are the flags of restore and import that concern consumer groups.
type groupFlags struct {
	effects      []string
	ignoreGroups bool
}

func (f *groupFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.effects, "effects", nil, "prefix of the effects of consumer groups that have declared none; repeatable")
	cmd.Flags().BoolVar(&f.ignoreGroups, "ignore-groups", false, "also write the effects and the absent journals of consumer groups")
}

func (f *groupFlags) config(source *liverestore.Survey) liverestore.Config {
	return liverestore.Config{Source: source, Effects: f.effects, IgnoreGroups: f.ignoreGroups}
}
