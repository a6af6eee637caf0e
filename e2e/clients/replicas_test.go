//go:build clients

package clients

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/load"
)

// TestReplicationWithKafkaPython checks that every replica stores the ten records produced by
// kafka-python.
func TestReplicationWithKafkaPython(t *testing.T) {
	c := cluster.Start(t, 3)
	cl := kafkaPythonClient(t, c)
	c.CreateTopic("ten", 1, 3)
	records := makeRecords("none", 10)
	mustRun(t, cl.produce("ten", "none"), formatProducerInput(records))
	var got, want []string
	for _, s := range load.ReadAll(t, c, "ten") {
		got = append(got, s.Value)
	}
	for _, r := range records {
		want = append(want, r.value)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got records %q, want %q", got, want)
	}
	c.WaitReplicas("ten", 0, 10)
}
