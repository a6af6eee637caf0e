package backup

import (
	"testing"
	"time"
)

// wantLoss checks that a restore of topic t reports text and requires AcceptDataLoss.
func (c *fakeCluster) wantLoss(p PointInfo, text string) {
	c.t.Helper()
	for _, topic := range []string{"", "t"} {
		target := newFakeCluster(c.t, "copy", c.Bucket)
		target.now = c.now
		req := RestoreRequest{Selector: Selector{Point: p.ID, Topic: topic}, Confirmed: true}
		_, err := target.restore(req)
		if wantError(c.t, err, text); target.meta.Image().Topics["t"] != nil {
			c.t.Error("the rejected restore created the topic")
		}
		for _, accept := range []bool{false, true} {
			req.DryRun, req.AcceptDataLoss = !accept, accept
			if report, err := target.restore(req); err != nil || !hasWarning(report, text) {
				c.t.Errorf("accept = %v: got warnings %q (%v), want %q", accept, report.Warnings, err, text)
			}
		}
	}
}

func TestRestoreRejectsMissingTieredSegment(t *testing.T) {
	c, _ := newSource(t, 2)
	segment, _ := c.tier("t")
	p := c.create()
	c.restoredCopy(p)
	noError(t, c.Bucket.Delete(t.Context(), segment))
	c.wantLoss(p, segment)
}

func TestRestoreRejectsExpiredRecords(t *testing.T) {
	c, _ := newSource(t, 2)
	p := c.create()
	c.now = c.now.Add(8 * 24 * time.Hour)
	c.wantLoss(p, "older than its retention.ms")
	_, err := c.restore(RestoreRequest{
		Selector: Selector{Topic: "t"}, NewName: "new", Configs: map[string]string{"retention.ms": "-1"},
	})
	noError(t, err)
}
