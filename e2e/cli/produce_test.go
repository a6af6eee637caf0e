package cli

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Kafka reports a topic as unknown while creating it, so produce must retry. It fails with that
// error if the topic never appears.
func TestProduceWaitsForTopicCreation(t *testing.T) {
	longtest.Require(t)
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Setting("auto.create.topics.enable", "false"))}
	var requestCount atomic.Int32
	late := make(chan struct{})
	s.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if r.(*kmsg.MetadataRequest).AllowAutoTopicCreation && requestCount.Add(1) == 8 {
			close(late)
		}
		return nil, nil, false
	})
	addrs, done := s.cluster.Addresses(), make(chan commandResult, 1)
	go func() { done <- s.runAgainst(addrs, nil, "produce", "late", "x") }()
	select {
	case got := <-done:
		t.Fatalf("produce exited early after %d Metadata requests with code %d: %s",
			requestCount.Load(), got.code, got.err)
	case <-late:
	}
	s.checkCommands(expect{line: "topic create late", out: "late created"})
	if got := <-done; got.code != 0 {
		t.Errorf("got exit code %d, want 0: %s", got.code, got.err)
	}
	s.checkCommands(expect{line: "produce never x", err: "never: after 0 records: UNKNOWN_TOPIC_OR_PARTITION", code: 1})
}

// A partition without a quorum acknowledges no records. The command must exit after --timeout and
// report that the outcome is unknown.
func TestProduceTimesOutWithoutQuorum(t *testing.T) {
	longtest.Require(t)
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))}
	leader := s.cluster.LeaderOf("t", 0)
	for id := 1; id <= 3; id++ {
		if id != leader {
			s.cluster.Kill(id)
		}
	}
	const wantErr = "no acknowledgement from the cluster for 2s (--timeout); unacknowledged records may " +
		"still have been written"
	s.checkCommands(expect{line: "produce t x --timeout 2s", err: wantErr, code: 1})

	log, in := io.Pipe() // Like tail -f, the input provides one line and stays open.
	defer log.Close()
	go func() { _, _ = io.WriteString(in, "x\n") }()
	done := make(chan commandResult, 1)
	go func() { done <- s.runWithInput(log, "produce", "t", "--timeout", "2s") }()
	select {
	case got := <-done:
		if got.code != 1 || !contains(got.err, wantErr) {
			t.Errorf("got exit code %d, want 1 and a timeout error: %s", got.code, got.err)
		}
	case <-time.After(polltest.HangTimeout):
		t.Error("produce is still waiting for input after its timeout")
	}
}

// The client retries these errors internally, so this test depends on the format of its debug log.
func TestTimeoutReportsLastBrokerError(t *testing.T) {
	longtest.Require(t)
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Topic("t", 1))}
	s.cluster.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		switch resp := request.ResponseKind().(type) {
		case *kmsg.ProduceResponse:
			topic, p := request.(*kmsg.ProduceRequest).Topics[0], kmsg.NewProduceResponseTopicPartition()
			p.ErrorCode = kerr.NotEnoughReplicas.Code
			resp.Topics = []kmsg.ProduceResponseTopic{
				{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{p}},
			}
			return resp, nil, true
		case *kmsg.CreateTopicsResponse:
			resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "u", ErrorCode: kerr.NotController.Code}}
			return resp, nil, true
		}
		return nil, nil, false
	})
	s.awaitOutput(expect{line: "produce t x --timeout 1s", err: "last broker error: NOT_ENOUGH_REPLICAS", code: 1})
	s.awaitOutput(expect{line: "topic create u --timeout 1s", err: "NOT_CONTROLLER", code: 1})
}

func TestProduceExplainsTopicCreationAndInvalidRecords(t *testing.T) {
	s := startRegistryShell(t)
	s.checkCommands(
		expect{line: "produce typo x", err: "topic typo did not exist and was created automatically"},
		expect{line: "topic create checked -p 1 --set troupe.value.schema.validation=id", out: "created"},
		expect{line: "produce checked x", err: "--schema SUBJECT` (accepted: checked-value)", code: 1},
		expect{line: "produce checked x", err: "starts at record 1 of the input", code: 1},
		expect{line: "topic create keyed -p 1 --set cleanup.policy=compact", out: "created"},
		expect{line: "produce keyed x", err: "every record requires a key", code: 1},
	)
	if got := s.run("", "produce", "typo", "x"); got.code != 0 || contains(got.err, "created") {
		t.Errorf("got exit code %d and %q for an existing topic", got.code, got.err)
	}
}
