package systemtest

import (
	"os/exec"
	"strconv"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestStandbyDeploy shows that the files in deploy fit the follower's exits: after a wrong target, an undo and a lost archive.
func TestStandbyDeploy(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	out, err := exec.Command(checkout+"/scripts/standby_deploy.sh", fleet.Binary(t), strconv.Itoa(portsInARow(t, 6))).CombinedOutput()
	if err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
