package backup

import (
	"strings"
	"testing"
)

func TestCleanupNamesTopicsThatLoseTheirBackup(t *testing.T) {
	c, _ := newSource(t, 1)
	p, target := c.create(), newFakeCluster(t, "copy", c.Bucket)
	want := func(text string) {
		t.Helper()
		warnings, err := c.cleanupWarnings(t.Context(), target.meta.Image(), p)
		if got := strings.Join(warnings, ""); err != nil || !strings.Contains(got, text) || text == "" && got != "" {
			t.Errorf("got warnings %q (%v), want %q", warnings, err, text)
		}
	}
	target.addLog("t", 1)
	target.create()
	want(`has not restored: "t"`)
	_, err := target.restore(RestoreRequest{Selector: Selector{Point: p.ID, Topic: "t"}, NewName: "new"})
	noError(t, err)
	want(`backup lacks "t"`)
	target.create()
	want("")
}
