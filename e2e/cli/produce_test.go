package cli

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// TestProduceWaitsForItsTopic: while Kafka makes a topic it says that there is none. Where none
// comes, the command ends with that.
func TestProduceWaitsForItsTopic(t *testing.T) {
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Setting("auto.create.topics.enable", "false"))}
	var asked atomic.Int32
	late := make(chan struct{})
	s.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if r.(*kmsg.MetadataRequest).AllowAutoTopicCreation && asked.Add(1) == 8 {
			close(late)
		}
		return nil, nil, false
	})
	at, over := s.cluster.Addresses(), make(chan ended, 1)
	go func() { over <- s.readsAt(at, nil, "produce", "late", "x") }()
	select {
	case got := <-over:
		t.Fatalf("it has asked %d times, and ends with %d: %s", asked.Load(), got.code, got.err)
	case <-late:
	}
	s.expects(expect{line: "topic create late", out: "late created"})
	if got := <-over; got.code != 0 {
		t.Errorf("it ends with %d: %s", got.code, got.err)
	}
	s.expects(expect{line: "produce never x", err: "never: after 0 records: UNKNOWN_TOPIC_OR_PARTITION", code: 1})
}

// TestProduceGivesUp: a partition that has lost most of its replicas acknowledges nothing. The
// command ends in the time that it is given, and says what it does not know.
func TestProduceGivesUp(t *testing.T) {
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))}
	leader := s.cluster.LeaderOf("t", 0)
	for id := 1; id <= 3; id++ {
		if id != leader {
			s.cluster.Kill(id)
		}
	}
	const why = "acknowledged nothing for 2s (--timeout); what was sent may have been written"
	s.expects(expect{line: "produce t x --timeout 2s", err: why, code: 1})

	log, in := io.Pipe() // as of tail -f: it has a line, and stays open
	defer log.Close()
	go func() { _, _ = io.WriteString(in, "x\n") }()
	over := make(chan ended, 1)
	go func() { over <- s.reads(log, "produce", "t", "--timeout", "2s") }()
	select {
	case got := <-over:
		if got.code != 1 || !contains(got.err, why) {
			t.Errorf("it ends with %d: %s", got.code, got.err)
		}
	case <-time.After(time.Minute):
		t.Error("it waits for more input")
	}
}
