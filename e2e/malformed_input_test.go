package e2e

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Thousands of truncated or corrupt frames for all supported APIs cause only error responses or
// disconnects, and do not affect a concurrent producer.
func TestMalformedFramesDoNotAffectOtherClients(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopic("good", 3, 3)
	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, load.Config{Topic: "good", Partitions: 3})
	producers.Wait(50, polltest.HangTimeout)
	before := residentBytes(t, c.Nodes[0])

	for i := range 3000 {
		sendRaw(t, c.Nodes[i%3], corruptFrame(random, randomRequest(random)))
	}
	sendPartialLargeFrames(t, c.Nodes[0])

	grown := residentBytes(t, c.Nodes[0]) - before
	t.Logf("resident memory of node 1 grew by %d MiB", grown>>20)
	if grown > 512<<20 {
		t.Errorf("malformed input increased the memory usage of node 1 by %d MiB, want at most 512", grown>>20)
	}
	c.Nodes[0].WaitForLog(t, `client=127\.0\.0\.1:\d+`)

	producers.Wait(50, polltest.HangTimeout)
	producers.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "good")
}

// randomRequest returns a framed request with default fields and a random supported key and
// version.
func randomRequest(random *rand.Rand) []byte {
	all := handler.APIs()
	known := all[random.IntN(len(all))]
	r := kmsg.RequestForKey(int16(known.Key))
	r.SetVersion(known.Min + int16(random.IntN(int(known.Max-known.Min)+1)))
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("bad")).AppendRequest(nil, r, int32(random.Int32()))
}

// corruptFrame applies one random mutation to frame in place.
func corruptFrame(random *rand.Rand, frame []byte) []byte {
	switch random.IntN(5) {
	case 0: // truncated, with a matching size prefix
		frame = frame[:4+random.IntN(len(frame)-3)]
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	case 1: // incorrect size prefix
		binary.BigEndian.PutUint32(frame, random.Uint32())
	case 2: // a wrong version
		binary.BigEndian.PutUint16(frame[6:], uint16(random.Uint32()))
	case 3: // random bytes after the header
		for i := 12; i < len(frame); i++ {
			frame[i] = byte(random.Uint32())
		}
	default:
		for range 1 + random.IntN(4) {
			frame[4+random.IntN(len(frame)-4)] ^= 1 << random.IntN(8)
		}
	}
	return frame
}

// sendRaw writes b to a node, half-closes the connection and reads until the node closes it.
func sendRaw(t *testing.T, n *cluster.Node, b []byte) {
	t.Helper()

	conn, err := net.DialTimeout("tcp", n.Addr(), polltest.HangTimeout)
	if err != nil {
		t.Fatalf("node %d: %v", n.ID, err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())

	if _, err := conn.Write(b); err != nil {
		return // The node may already have closed the connection.
	}
	conn.(*net.TCPConn).CloseWrite()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("node %d did not close the connection after % x", n.ID, b)
	}
}

// sendPartialLargeFrames opens 200 connections that each send only the start of a maximum-size
// frame.
func sendPartialLargeFrames(t *testing.T, n *cluster.Node) {
	t.Helper()
	for range 200 {
		conn, err := net.DialTimeout("tcp", n.Addr(), polltest.HangTimeout)
		if err != nil {
			t.Fatalf("node %d: %v", n.ID, err)
		}
		defer conn.Close()
		conn.Write([]byte{0x06, 0x40, 0, 0, 0, 0, 0, 9}) // 100 MiB of a produce request
	}

	// A response to a later request indicates that the node is reading the partial frames.
	_, err := kmsg.NewPtrMetadataRequest().RequestWith(polltest.Context(t), n.Broker())
	if err != nil {
		t.Errorf("Metadata request to node %d after the partial frames: %v", n.ID, err)
	}
}

func residentBytes(t *testing.T, n *cluster.Node) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	if err != nil {
		t.Skipf("process memory statistics are unavailable: %v", err)
	}

	for line := range strings.Lines(string(status)) {
		if rest, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			kib, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return kib << 10
		}
	}
	t.Skip("RssAnon is unavailable")
	return 0
}

// Malformed batches are rejected with Kafka's error codes, logged with the client address and not
// appended.
func TestMalformedBatchesRejected(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 1)
	c.CreateTopic("refuse", 1, 1)

	good := batch.Build([]batch.Record{{Value: []byte("value"), Timestamp: time.Now().UnixMilli()}})
	changed := func(change func(b []byte)) []byte {
		b := append([]byte{}, good...)
		change(b)
		return b
	}
	tests := map[string]struct {
		records []byte
		want    error
		wantLog string
	}{
		"null": {records: nil, want: kerr.InvalidRecord, wantLog: "no records were sent"},
		"invalid checksum": {
			records: changed(func(b []byte) { b[17] ^= 1 }),
			want:    kerr.CorruptMessage, wantLog: "checksum mismatch",
		},
		"bit flip in a record value": {
			records: changed(func(b []byte) { b[len(b)-2] ^= 1 }),
			want:    kerr.CorruptMessage, wantLog: "checksum mismatch",
		},
		"incorrect length": {
			records: changed(func(b []byte) { b[8] = 0x7f }),
			want:    kerr.CorruptMessage, wantLog: "invalid batch length 2130706",
		},
		"truncated": {
			records: good[:len(good)-3],
			want:    kerr.CorruptMessage, wantLog: "invalid batch length",
		},
		"truncated header": {
			records: good[:20],
			want:    kerr.CorruptMessage, wantLog: "header truncated: got 20 bytes",
		},
		"message format 1": {
			records: changed(func(b []byte) { b[16] = 1 }),
			want:    kerr.InvalidRecord, wantLog: "magic 1",
		},
		"unknown magic byte": {
			records: changed(func(b []byte) { b[16] = 9 }),
			want:    kerr.InvalidRecord, wantLog: "magic 9",
		},
		"too many records": {
			records: changed(func(b []byte) { binary.BigEndian.PutUint32(b[57:], 1<<30) }),
			want:    kerr.CorruptMessage, wantLog: "checksum mismatch",
		},
		"incorrect record count": {
			records: fixChecksum(changed(func(b []byte) { binary.BigEndian.PutUint32(b[57:], 1<<30) })),
			want:    kerr.InvalidRecord, wantLog: "invalid record count 1073741824",
		},
		"incorrect count and last offset delta": {
			records: fixChecksum(changed(claimRecords(1 << 30))),
			want:    kerr.InvalidRecord, wantLog: "record 1 of 1073741824",
		},
		"trailing bytes": {
			records: append(append([]byte{}, good...), "garbage"...),
			want:    kerr.InvalidRecord, wantLog: "more than one batch",
		},
	}

	for name, test := range tests {
		if got := produceBytes(t, c.Node(1), "refuse", test.records); got != test.want {
			t.Errorf("%s: got error %v, want %v", name, got, test.want)
		}

		line := regexp.MustCompile(`client=127\.0\.0\.1:\d+ .*topic=refuse partition=0 error=.*` + test.wantLog)
		if c.Flavor() == "troupe" {
			polltest.Until(t, name+" is logged with its client", func() bool { return c.Node(1).LogMatches(line) })
		}
	}

	// The rejected batches left no trace, and the batch from which they derive is valid.
	if end := c.EndOffset("refuse", 0); end != 0 {
		t.Errorf("got log end offset %d, want 0", end)
	}
	if err := produceBytes(t, c.Node(1), "refuse", good); err != nil {
		t.Errorf("produce valid batch: %v", err)
	}
}

// claimRecords returns a mutation that sets the record count and last offset delta for n records.
func claimRecords(n int32) func(b []byte) {
	return func(b []byte) {
		binary.BigEndian.PutUint32(b[23:], uint32(n-1))
		binary.BigEndian.PutUint32(b[57:], uint32(n))
	}
}

// fixChecksum recomputes the batch CRC in place.
func fixChecksum(b []byte) []byte {
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// produceBytes sends bytes as the records of partition 0.
func produceBytes(t *testing.T, n *cluster.Node, topic string, records []byte) error {
	t.Helper()

	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = records
	known, err := n.Topic(polltest.Context(t), topic)
	if err != nil {
		t.Fatal(err)
	}
	one := kmsg.NewProduceRequestTopic()
	one.Topic, one.TopicID, one.Partitions = topic, known.TopicID, append(one.Partitions, p)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, hangTimeoutMillis, append(req.Topics, one)

	var resp *kmsg.ProduceResponse
	polltest.Eventually(t, "Produce response", func(ctx context.Context) (err error) {
		resp, err = req.RequestWith(ctx, n.Broker())
		return err
	})
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
