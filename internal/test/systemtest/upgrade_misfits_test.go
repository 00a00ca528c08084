package systemtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// invoices are the records of the index by their last letter. The release counts c to f as misfits, and their field as null.
var invoices = map[string]string{
	"a": `{"amount":1}`,
	"b": `{"paid":"2027-03-02T00:00:00Z"}`,
	"c": `{"paid":"2027-03-01T10:00:00+0100"}`,
	"d": `{"paid":"2027-03-03 10:00+01"}`,
	"e": `{"paid":"yesterday"}`,
	"f": `no JSON`,
}

// invoiceResult is the letters of the records that a query finds, and the number of misfits that it reports.
type invoiceResult struct {
	letters  string
	reported int
}

var invoiceQueries = []struct {
	members       string
	before, after invoiceResult // the rise of the level
}{
	{`"equal":[null]`, invoiceResult{"acdef", 0}, invoiceResult{"a", 2}},
	{`"start":"2027-03-01T00:00:00Z","end":"2027-04-01T00:00:00Z"`, invoiceResult{"b", 0}, invoiceResult{"cbd", 2}},
	{`"equal":[]`, invoiceResult{"acdefb", 0}, invoiceResult{"acbdef", 0}},
	{`"misfits":true`, invoiceResult{"cdef", 0}, invoiceResult{"ef", 0}},
}

// TestUpgradeConvertsMisfits has the release build an index with misfits. Until the level rises, every mix of builds must answer as the
// release does, and the release must accept the entries that today's build has written. Afterwards a misfit is no longer null.
func TestUpgradeConvertsMisfits(t *testing.T) {
	tier.Long(t)
	if release.LatestLevel >= feature.Totals {
		t.Skip("the latest release already has the new entries")
	}
	t.Parallel()
	old, today := fleet.BuildOf(t, release.Latest), fleet.Binary(t)
	f := fleet.New(t, 3)
	f.Use(old, 0, 1, 2)
	c := f.StartAll()
	putInvoices(t, c, "abcdef")
	x := api.Index{Name: "paid", Prefix: "inv/", Fields: []api.IndexField{{Field: "/paid", Type: "time"}}}
	if err := c.CreateIndex(t.Context(), x); err != nil {
		t.Fatal(err)
	}
	if err := c.HoldUpgrade(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	wantReleasedInvoices(f)
	for i := range f.Nodes {
		replaceBuild(f, i, today)
		putInvoices(t, c, "ce")
		wantReleasedInvoices(f)
	}
	wantSoundDirectory(f, 0, old)
	wantReleasedInvoices(f)
	replaceBuild(f, 0, today)

	if err := c.HoldUpgrade(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	raiseLevel(f, c)
	f.Eventually("the leaders have converted their misfits", func() bool {
		all, err := c.Indexes(t.Context())
		if err == nil && len(all[0].Building) > 0 {
			t.Errorf("the conversion has begun a build: %v", all[0].Building)
		}
		return err == nil && all[0].Misfits == 2 && wrongInvoices(f, true) == ""
	})
	for i := range f.Nodes { // the others lead meanwhile, so each node's entries are read
		wantSoundDirectory(f, i, today)
		f.Eventually("the new leaders have converted their misfits", func() bool { return wrongInvoices(f, true) == "" })
	}
	f.Eventually("health warns", func() bool {
		health, err := c.Health(t.Context())
		return err == nil && strings.Contains(fmt.Sprint(health.Problems), "misfits in the index paid")
	})
}

func putInvoices(t *testing.T, c *client.Client, letters string) {
	t.Helper()
	for letter := range strings.SplitSeq(letters, "") {
		if _, err := c.Put(t.Context(), "inv/"+letter, []byte(invoices[letter])); err != nil {
			t.Fatal(err)
		}
	}
}

// wantSoundDirectory stops a node, has a build check its directory, and starts that build there.
func wantSoundDirectory(f *fleet.Fleet, i int, build string) {
	f.T.Helper()
	if err := f.Nodes[i].Stop(); err != nil {
		f.T.Fatal(err)
	}
	if out, err := exec.CommandContext(f.T.Context(), build, "check", f.Nodes[i].Dir).CombinedOutput(); err != nil {
		f.T.Errorf("the check of %s: %v\n%s", f.Nodes[i].Name, err, out)
	}
	f.Use(build, i)
	f.Start(i)
	f.Ready(i)
}

func wantReleasedInvoices(f *fleet.Fleet) {
	f.T.Helper()
	if wrong := wrongInvoices(f, false); wrong != "" {
		f.T.Fatal(wrong)
	}
}

// wrongInvoices sends each query to each node, and describes the first wrong result.
func wrongInvoices(f *fleet.Fleet, risen bool) string {
	for _, q := range invoiceQueries {
		want := q.before
		if risen {
			want = q.after
		}
		for first := range f.Nodes {
			if got := queryInvoices(f, first, q.members); got != want {
				return fmt.Sprintf("%s, from %s on: %+v, want %+v", q.members, f.Nodes[first].Name, got, want)
			}
		}
	}
	return ""
}

// queryInvoices reads pages of two records, each at the next node.
func queryInvoices(f *fleet.Fleet, node int, members string) (result invoiceResult) {
	for body := "{" + members + `,"limit":2}`; ; node++ {
		page := queryPageAt(f, f.Nodes[node%len(f.Nodes)], body)
		for _, item := range page.Items {
			result.letters += strings.TrimPrefix(string(item.Key), page.Prefix)
		}
		result.reported += page.Misfits.Count
		if page.NextCursor == "" {
			return result
		}
		body = fmt.Sprintf(`{%s,"limit":2,"cursor":%q}`, members, page.NextCursor)
	}
}

func queryPageAt(f *fleet.Fleet, n *fleet.Node, body string) (page api.QueryPage) {
	url := n.URL(api.PathIndexes + "/paid/" + api.IndexQueryPath)
	req, err := http.NewRequestWithContext(f.T.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		f.T.Fatal(err)
	}
	resp, err := n.HTTPClient(fleet.Patience).Do(req)
	if err != nil {
		f.T.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&page); err != nil || resp.StatusCode != http.StatusOK {
		f.T.Fatalf("%s at %s: %s, %v", body, n.Name, resp.Status, err)
	}
	return page
}
