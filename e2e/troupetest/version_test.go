package troupetest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A client detects the emulated Kafka release and can produce and consume.
func TestKafkaVersion(t *testing.T) {
	for _, version := range []string{"2.1", "2.8", "3.9", "4.0"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := troupetest.Start(t, troupetest.KafkaVersion(version), troupetest.Topic("t", 1))
			client := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), fromStart)
			produce(t, client, "t", 0, 10)
			consume(t, client, 10)
			all, err := kadm.NewClient(client).ApiVersions(polltest.Context(t))
			if err != nil {
				t.Fatal(err)
			}
			broker := all[1]
			if got := broker.VersionGuess(); got != "v"+version {
				t.Errorf("client detected the wrong release: %s", got)
			}
		})
	}
}
