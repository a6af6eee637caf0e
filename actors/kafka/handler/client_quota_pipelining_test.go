package handler_test

import (
	"encoding/binary"
	"io"
	"math"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A pipelined Produce request is not processed until the previous request's throttle time has
// elapsed.
func TestProduceQuotaDelaysPipelinedRequests(t *testing.T) {
	c := newCluster(t, map[string]string{"message.timestamp.type": "LogAppendTime"})
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	id, first, second := "greedy", batch.Build(newRecords(1000)), batch.Build(newRecords(1))
	rate := math.Round(float64(len(first)) / 10.5) // The burst allowance is ten seconds of quota.
	set, err := kadm.NewClient(c.Client).AlterClientQuotas(c.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}},
	}})
	if err != nil || set[0].Err != nil {
		t.Fatal(set, err)
	}
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	var pipelined []byte
	for _, records := range [][]byte{first, second} {
		r, topic, partition :=
			kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
		topic.Topic, partition.Records = c.topic, records
		topic.Partitions = append(topic.Partitions, partition)
		r.Version, r.Acks, r.TimeoutMillis, r.Topics = 8, -1, hangTimeoutMillis, append(r.Topics, topic)
		pipelined = append(pipelined, kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, r, 0)...)
	}
	if _, err := conn.Write(pipelined); err != nil {
		t.Fatal(err)
	}
	one, two := readProduceResponse(t, conn), readProduceResponse(t, conn)
	gapMS := two.Topics[0].Partitions[0].LogAppendTime - one.Topics[0].Partitions[0].LogAppendTime
	if gapMS < int64(one.ThrottleMillis)-2 { // both are rounded
		t.Errorf("throttle time is %d ms, but the next append followed after %d ms", one.ThrottleMillis, gapMS)
	}
}

// readProduceResponse reads a version 8 Produce response and requires it to be successful.
func readProduceResponse(t *testing.T, conn net.Conn) *kmsg.ProduceResponse {
	t.Helper()
	head, response := make([]byte, 8), kmsg.NewPtrProduceResponse()
	response.Version = 8
	if _, err := io.ReadFull(conn, head); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint32(head)-4)
	if _, err := io.ReadFull(conn, body); err != nil || response.ReadFrom(body) != nil ||
		response.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v %v", response, err)
	}
	return response
}
