package broker_test

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestIdleTimeoutSettingClosesConnection(t *testing.T) {
	b, _ := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Settings = map[string]string{"connections.max.idle.ms": "100"}
	})
	conn, err := net.Dial("tcp", b.Addresses().Kafka[0].Advertised)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("got %v, want EOF", err)
	}
}

func TestTransactionMaxTimeoutSettingRejectsProducer(t *testing.T) {
	_, client := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Settings = map[string]string{
			"transaction.max.timeout.ms": "5000", "transaction.state.log.num.partitions": "1",
		}
	}, kgo.TransactionalID("a"), kgo.TransactionTimeout(6*time.Second))
	ctx := polltest.Context(t)
	if _, _, err := client.ProducerID(ctx); !errors.Is(err, kerr.InvalidTransactionTimeout) {
		t.Errorf("got %v, want INVALID_TRANSACTION_TIMEOUT", err)
	}
}
