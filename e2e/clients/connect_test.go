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
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// connectWorkerConfig is the worker configuration without the bootstrap and listener addresses.
const connectWorkerConfig = `group.id=connect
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

// testConnect checks that a Kafka Connect source writes each record exactly once despite worker and
// node crashes.
func testConnect(t *testing.T, c *cluster.Cluster) {
	const records, topic = 6000, "connected"
	j, dir := newJVM(t, c), t.TempDir()
	classes := j.compileProgram("java/Counter.java")
	c.CreateTopic(topic, 1, 3)
	worker := func() *clientProcess {
		address := "http://127.0.0.1:" + strconv.Itoa(cluster.FreeRange(t, 1))
		settings := filepath.Join(dir, "worker.properties")
		text := connectWorkerConfig + "bootstrap.servers=" + j.brokers + "\nlisteners=" + address + "\n"
		if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		m := startClient(t, j.javaCommand(classes, "org.apache.kafka.connect.cli.ConnectDistributed", settings))
		polltest.Within(t, 3*waitTimeout, "the worker accepts the connector", func(ctx context.Context) error {
			if m.hasExited() {
				t.Fatalf("worker exited: %s", m)
			}
			return startCounterConnector(ctx, address, topic, records)
		})
		return m
	}
	killClientAndNode(t, c, topic, records/12, worker(), worker)
	all := readCommitted(t, c, topic, records)
	if end := c.EndOffset(topic, 0); end <= records {
		t.Errorf("transaction markers are missing: %d records end at offset %d", records, end)
	}
	for i, r := range all {
		if string(r.Value) != strconv.Itoa(i) {
			t.Fatalf("offset %d: got %q, want %d", r.Offset, r.Value, i)
		}
	}
}

// startCounterConnector creates or updates the Counter source through the worker's REST API.
func startCounterConnector(ctx context.Context, address, topic string, records int) error {
	body := fmt.Sprintf(
		`{"connector.class":"Counter","tasks.max":"1","exactly.once.support":"required","topic":%q,"end":"%d"}`, topic,
		records)
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, address+"/connectors/counter/config",
		strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		output, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("%s: %s", resp.Status, output)
	}
	return nil
}
