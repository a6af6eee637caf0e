//go:build clients

package clients

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// connectWorker are the settings of a worker, but for its brokers, its address and where plugins
// are.
const connectWorker = `group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
offset.storage.partitions=5
status.storage.partitions=2
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
exactly.once.source.support=enabled
session.timeout.ms=6000
heartbeat.interval.ms=1000
scheduled.rebalance.max.delay.ms=0
`

// connect has a worker of Kafka Connect write what a source counts, exactly once, while the worker
// and a node are killed.
func connect(t *testing.T, c *cluster.Cluster) {
	const records, topic = 6000, "connected"
	j, dir := newJVM(t, c), t.TempDir()
	classes := j.compiled("java/Counter.java")
	c.CreateTopic(topic, 1, 3)
	worker := func() *member {
		address := "http://127.0.0.1:" + strconv.Itoa(cluster.FreeRange(t, 1))
		settings := filepath.Join(dir, "worker.properties")
		text := connectWorker + "bootstrap.servers=" + j.brokers + "\nlisteners=" + address + "\n"
		if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		m := join(t, j.main(classes, "org.apache.kafka.connect.cli.ConnectDistributed", settings))
		cluster.Eventually(t, 3*settleWithin, "the worker takes a connector", func(ctx context.Context) error {
			if m.ended() {
				t.Fatalf("the worker ended: %s", m)
			}
			return counts(ctx, address, topic, records)
		})
		return m
	}
	killBoth(t, c, topic, records/12, worker(), worker)
	all := committed(t, c, topic, records)
	if end := c.EndOffset(topic, 0); end <= records {
		t.Errorf("%d records end at offset %d: there are no markers of transactions", records, end)
	}
	for i, r := range all {
		if string(r.Value) != strconv.Itoa(i) {
			t.Fatalf("offset %d holds %q, which is number %d of what is committed", r.Offset, r.Value, i)
		}
	}
}

// counts has a worker run the source.
func counts(ctx context.Context, address, topic string, records int) error {
	body := fmt.Sprintf(`{"connector.class":"Counter","tasks.max":"1","exactly.once.support":"required","topic":%q,"end":"%d"}`, topic, records)
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, address+"/connectors/counter/config", strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode/100 != 2 {
		said, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("%s: %s", answer.Status, said)
	}
	return nil
}
