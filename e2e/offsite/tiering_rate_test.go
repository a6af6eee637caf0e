package offsite

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (f *tieredCluster) setUploadRate(bytesPerSecond string) {
	f.t.Helper()
	const name = "remote.log.manager.copy.max.bytes.per.second"
	results, err := f.admin.AlterBrokerConfigs(f.t.Context(), []kadm.AlterConfig{{Name: name, Value: &bytesPerSecond}})
	must(f.t, err)
	must(f.t, results[0].Err)
}

func TestTieringUploadRateLimitDelaysOnlyUploads(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.setUploadRate("100") // about 700 seconds per segment
	producer := f.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, at := range []time.Time{f.origin.Add(-48 * time.Hour), f.origin, f.origin, f.origin} {
		r := &kgo.Record{Topic: tieredTopic, Value: make([]byte, 70_000), Timestamp: at}
		must(t, producer.ProduceSync(t.Context(), r).FirstErr())
	}
	f.awaitOffset(earliestLocal, 1)

	must(t, f.alter("retention.ms=86400000"))
	f.awaitOffset(earliest, 1)
	f.awaitObjects(0)

	f.AdvanceTime(750 * time.Second)
	f.awaitOffset(earliestLocal, 2)
	f.awaitObjects(1)

	f.setUploadRate("1000000000")
	f.awaitOffset(earliestLocal, 4)
}
