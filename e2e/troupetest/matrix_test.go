package troupetest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Matrix runs a named subtest with a working cluster for each combination.
func TestMatrix(t *testing.T) {
	ran := map[string]int{}
	test := func(t *testing.T, c *troupetest.Cluster) {
		ran[t.Name()] = len(c.Addresses())
		produce(t, c.Client(), "t", 0, 10)
		consume(t, c.Client(kgo.ConsumeTopics("t"), fromStart), 10)
	}
	troupetest.Matrix(t, test, troupetest.Always(troupetest.Topic("t", 2)), troupetest.OverNodes(1, 3),
		troupetest.OverAcks(1), troupetest.OverCodecs("none", "zstd"))
	troupetest.Matrix(t, test, troupetest.Always(troupetest.Topic("t", 2)), troupetest.OverVersions("2.8"))
	if len(ran) != 5 || ran["TestMatrix/nodes=3,acks=1,codec=zstd"] != 3 || ran["TestMatrix/version=2.8"] != 1 {
		t.Errorf("unexpected subtests or node counts: %v", ran)
	}
}
