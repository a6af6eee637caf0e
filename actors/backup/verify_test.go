package backup

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

func (c *fakeCluster) wantOneProblem(p PointInfo) {
	c.t.Helper()
	report, err := c.Verify(c.t.Context(), VerifyRequest{Selector: Selector{Point: p.ID}}, new(Tracker))
	if err != nil || len(report.Problems) != 1 {
		c.t.Fatalf("got problems %q (%v), want one", report.Problems, err)
	}
}

func TestVerifyFailureCausesOneNewUpload(t *testing.T) {
	c, l := newSource(t, 4)
	c.create()
	noError(t, c.Bucket.Delete(t.Context(), c.keys(dataDir("source"))[0]))
	c.addTopic(NewTopic{Name: "intact", Partitions: 1})
	c.log("intact", 0).produce(2)
	c.wantOneProblem(c.create())
	c.restartWriter()
	c.uploads = 0
	c.once("upload", func() { c.hook = func(string, storage.RaftGroupID) error { return errInjected } })
	_, err := c.tryCreate()
	wantError(t, err, errInjected.Error())
	c.hook = nil
	wantSameLog(t, c.restoredCopy(c.create()).log("t", 0), l)
	c.restartWriter()
	if c.create(); c.uploads != 2 {
		t.Errorf("got %d uploads, want the two segments of the affected partition", c.uploads)
	}
}

func TestVerifyDetectsOverlappingBatches(t *testing.T) {
	c, l := newSource(t, 2)
	c.create()
	*l = fakeLog{}
	l.append(batch.Build(make([]batch.Record, 3)))
	c.wantOneProblem(c.create())
}

func TestVerifyRejectsUnknownResumeTopic(t *testing.T) {
	c, _ := newSource(t, 1)
	req := VerifyRequest{Selector: Selector{Point: c.create().ID}, ResumeFrom: "typo"}
	_, err := c.Verify(t.Context(), req, new(Tracker))
	wantError(t, err, "cannot resume")
}
