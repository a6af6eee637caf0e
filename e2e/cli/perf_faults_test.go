package cli

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startCommand runs a command in the background.
func (s shell) startCommand(line string) <-chan commandResult {
	at, end := s.cluster.Addresses(), make(chan commandResult, 1)
	go func() { end <- s.runAgainst(at, nil, splitArgs(line)...) }()
	return end
}

// awaitExit waits for a background command. Its timeout exceeds the record delivery timeout.
func (s shell) awaitExit(end <-chan commandResult) commandResult {
	s.t.Helper()
	return polltest.Receive(s.t, "the script exits", end)
}

// dropProduceAfter allows passing Produce requests. The broker that receives the next request
// ignores all further Produce requests, and its ID is sent on the returned channel. A script
// therefore cannot finish before that broker is killed.
func (s shell) dropProduceAfter(passing int) <-chan int {
	stalled, stalledNode := make(chan int, 1), int32(-1)
	s.cluster.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		if passing--; passing == -1 {
			stalledNode = s.cluster.CurrentNode()
			stalled <- int(stalledNode)
		}
		return nil, nil, s.cluster.CurrentNode() == stalledNode
	})
	return stalled
}

// The scripts must enforce a deadline, because the client retries indefinitely.
func TestProducerScriptsExitWhenClusterIsDown(t *testing.T) {
	longtest.Require(t)
	const perf = "kafka-producer-perf-test --num-records 100000 --record-size 1 --throughput 100"
	for name, line := range map[string]string{
		"plain": perf, "transactions": perf + " --transaction-duration-ms 100",
	} {
		t.Run(name, func(t *testing.T) {
			s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("load", 1))}
			end := s.startStalledProducer(line + " --topic load")
			s.cluster.Kill(1)
			if got := s.awaitExit(end); got.code != 1 || !strings.Contains(got.err, " records") {
				t.Errorf("got exit code %d, want 1 and a record count: %s", got.code, got.err)
			}
		})
	}
}

// startStalledProducer starts a producer and waits until it has an unacknowledged record in flight.
// It increases the delivery timeout until the producer gets that far.
func (s shell) startStalledProducer(line string) <-chan commandResult {
	sent := s.dropProduceAfter(0)
	for ms := 1000; ms < 100_000; ms *= 4 {
		end := s.startCommand(line + " --command-property delivery.timeout.ms=" + strconv.Itoa(ms))
		select {
		case <-sent:
			return end
		case got := <-end:
			s.t.Logf("with %d ms: %s", ms, got.err)
		case <-time.After(polltest.HangTimeout):
			s.t.Fatal("timed out waiting for the script to produce or exit")
		}
	}
	s.t.Fatal("script sent no Produce request")
	return nil
}

// The benchmark must continue through a failover so that users can measure its cost.
func TestProducerPerfSurvivesFailover(t *testing.T) {
	longtest.Require(t)
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("load", 1))}
	leader := s.dropProduceAfter(3) // Each record is sent in a separate batch and request.
	end := s.startCommand(
		"kafka-producer-perf-test --topic load --num-records 20 --record-size 1000 --throughput -1 --command-property batch.size=0")
	select {
	case id := <-leader:
		s.cluster.Kill(id)
	case got := <-end:
		t.Fatalf("script exited before the failover: %+v", got)
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the script to produce or exit")
	}
	if got := s.awaitExit(end); got.code != 0 || !strings.Contains(got.out, "20 records sent") {
		t.Errorf("%+v", got)
	}
	s.awaitOutput(expect{line: "kafka-get-offsets --topic load", out: "load:0:20"})
}

// Waiting for automatic topic creation does not count as a retry.
func TestProducerScriptsWaitForTopicCreation(t *testing.T) {
	s := shell{
		t:       t,
		cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Setting("auto.create.topics.enable", "true")),
	}
	host, port, _ := net.SplitHostPort(s.cluster.Address(1))
	number, _ := strconv.Atoi(port)
	requestCounts := map[string]int{}
	s.cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		topics := r.(*kmsg.MetadataRequest).Topics
		if len(topics) != 1 || topics[0].Topic == nil {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: host, Port: int32(number)}}
		resp.Topics = []kmsg.MetadataResponseTopic{
			{Topic: topics[0].Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code},
		}
		requestCounts[*topics[0].Topic]++
		return resp, nil, requestCounts[*topics[0].Topic] <= 3
	})
	s.checkCommands(
		expect{
			line: "kafka-producer-perf-test --topic load --num-records 3 --record-size 1 --throughput -1 --command-property retries=0",
			out:  "3 records sent",
		},
	)
}
