package health_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
)

func TestNodeThatLacksMetadataIsReportedAfterAWhile(t *testing.T) {
	f := cluster(4)
	f.Metadata.Leader = 0
	f.Nodes[3].Figures.MetadataBehind = 5 * time.Second
	if r := health.Judge(f); r.State != health.OK {
		t.Errorf("after 5 s: %+v", r)
	}
	f.Nodes[3].Figures.MetadataBehind = time.Minute
	r := health.Judge(f)
	if len(r.Problems) != 1 {
		t.Fatalf("after a minute: %+v", r)
	}
	p := r.Problems[0]
	if p.Code != "metadata_behind" || p.State != health.Warning || p.Subject != "n4" || !p.Since.Equal(now.Add(-time.Minute)) ||
		p.Steps[0].Text != "Look at the network between n4 and n1, which leads the metadata group." {
		t.Errorf("after a minute: %+v", p)
	}
}
