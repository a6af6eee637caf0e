package messaging

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// With the default intervals, neither ID would expire for several minutes.
func TestExpirationCheckIntervals(t *testing.T) {
	c := markerCluster{t: t, Cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("t", 1),
		troupetest.Setting("producer.id.expiration.check.interval.ms", "50"),
		troupetest.Setting("transaction.state.log.num.partitions", "1"),
		troupetest.Setting("transactional.id.expiration.ms", "200"),
		troupetest.Setting("transaction.remove.expired.transaction.cleanup.interval.ms", "50"))}
	admin := c.Admin()
	if _, _, err := newTxnProducer(c.Cluster, "x").ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	polltest.Until(c.t, "the transactional ID expires", func() bool {
		listed, err := admin.ListTransactions(t.Context(), nil, nil)
		return err == nil && len(listed) == 0
	})

	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	hasProducers := func(n int) bool {
		described, err := admin.DescribeProducers(t.Context(), kadm.TopicsSet{"t": {0: {}}})
		return err == nil && len(described.SortedProducers()) == n
	}
	polltest.Until(c.t, "the producer is listed", func() bool { return hasProducers(1) })
	altered, err := admin.AlterBrokerConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: kadm.StringPtr("100")}})
	if err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
	polltest.Until(c.t, "the producer expires", func() bool { return hasProducers(0) })
}
