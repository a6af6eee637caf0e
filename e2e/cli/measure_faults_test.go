package cli

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// begins types a command, and does not wait for it.
func (s shell) begins(line string) <-chan ended {
	at, end := s.cluster.Addresses(), make(chan ended, 1)
	go func() { end <- s.readsAt(at, nil, fields(line)...) }()
	return end
}

// ends waits for such a command, longer than it gives a record.
func (s shell) ends(end <-chan ended) (got ended) {
	s.t.Helper()
	select {
	case got = <-end:
	case <-time.After(3 * time.Minute):
		s.t.Fatal("the script does not end")
	}
	return got
}

// deafens lets so many requests to produce pass. The broker that gets the next takes none from then
// on, and is told: however fast or slow a script is, it cannot be done before that one is gone.
func (s shell) deafens(passing int) <-chan int {
	told, deaf := make(chan int, 1), int32(-1)
	s.cluster.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		if passing--; passing == -1 {
			deaf = s.cluster.CurrentNode()
			told <- int(deaf)
		}
		return nil, nil, s.cluster.CurrentNode() == deaf
	})
	return told
}

// The client itself would try again for ever.
func TestProducersEndWithTheCluster(t *testing.T) {
	longtest.Require(t)
	const perf = "kafka-producer-perf-test --num-records 100000 --record-size 1 --throughput 100"
	for name, line := range map[string]string{
		"plain": perf, "transactions": perf + " --transaction-duration-ms 100", "verifiable": "kafka-verifiable-producer --max-messages 30 --throughput 100",
	} {
		t.Run(name, func(t *testing.T) {
			s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1), troupetest.Topic("load", 1))}
			end := s.underWay(line + " --topic load")
			s.cluster.Kill(1)
			if got := s.ends(end); got.code != 1 || !strings.Contains(got.err, " records") {
				t.Errorf("ends with %d: %s", got.code, got.err)
			}
		})
	}
}

// underWay begins a producer, and waits until it has sent a record that is not answered. Its
// records get as little time as this machine needs for that.
func (s shell) underWay(line string) <-chan ended {
	sent := s.deafens(0)
	for ms := 1000; ms < 100_000; ms *= 4 {
		end := s.begins(line + " --command-property delivery.timeout.ms=" + strconv.Itoa(ms))
		select {
		case <-sent:
			return end
		case got := <-end:
			s.t.Logf("with %d ms: %s", ms, got.err)
		case <-time.After(3 * time.Minute):
			s.t.Fatal("the script neither sends nor ends")
		}
	}
	s.t.Fatal("the script sends nothing")
	return nil
}

// What a failover costs is something that people measure.
func TestAMeasurementOutlivesALeader(t *testing.T) {
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("load", 1))}
	leader := s.deafens(3) // each record is a batch, and so a request
	end := s.begins("kafka-producer-perf-test --topic load --num-records 20 --record-size 1000 --throughput -1 --command-property batch.size=0")
	select {
	case id := <-leader:
		s.cluster.Kill(id)
	case got := <-end:
		t.Fatalf("it has ended before the failover: %+v", got)
	case <-time.After(3 * time.Minute):
		t.Fatal("the script neither sends nor ends")
	}
	if got := s.ends(end); got.code != 0 || !strings.Contains(got.out, "20 records sent") {
		t.Errorf("%+v", got)
	}
	s.awaits(expect{line: "kafka-get-offsets --topic load", out: "load:0:20"})
}

// To wait for a topic that is being made is no retry.
func TestProducersAwaitTheirTopic(t *testing.T) {
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1), troupetest.Setting("auto.create.topics.enable", "true"))}
	host, port, _ := net.SplitHostPort(s.cluster.Address(1))
	number, _ := strconv.Atoi(port)
	asked := map[string]int{}
	s.cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		topics := r.(*kmsg.MetadataRequest).Topics
		if len(topics) != 1 || topics[0].Topic == nil {
			return nil, nil, false
		}
		answer := r.ResponseKind().(*kmsg.MetadataResponse)
		answer.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: host, Port: int32(number)}}
		answer.Topics = []kmsg.MetadataResponseTopic{{Topic: topics[0].Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}}
		asked[*topics[0].Topic]++
		return answer, nil, asked[*topics[0].Topic] <= 3
	})
	s.expects(
		expect{line: "kafka-verifiable-producer --topic numbers --max-messages 3", out: `"acked":3`},
		expect{line: "kafka-producer-perf-test --topic load --num-records 3 --record-size 1 --throughput -1 --command-property retries=0", out: "3 records sent"},
	)
}
