package replica

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

func TestLeadershipChecksWaitForTheirConfirmation(t *testing.T) {
	var d leadershipChecks
	var responses []string
	add := func(name string) {
		d.add(func() { responses = append(responses, name+" confirmed") }, func(err *protocol.Error) {
			responses = append(responses, name+" "+err.Kafka.Message)
		})
	}
	add("a")
	if !d.needsRound() {
		t.Error("needsRound() = false, want true")
	}
	d.assignRound(1)
	add("b")
	d.assignRound(2)
	add("c")
	d.completeThrough(1)
	if want := []string{"a confirmed"}; !slices.Equal(responses, want) {
		t.Errorf("got %q, want %q", responses, want)
	}
	d.completeThrough(9)
	if len(responses) != 2 || !d.needsRound() {
		t.Errorf("got %q, want c to remain pending", responses)
	}
	d.failAll(notLeader(0))
	if len(responses) != 3 || responses[2] != "c "+kerr.NotLeaderForPartition.Message || d.needsRound() {
		t.Errorf("got %q, want NOT_LEADER_OR_FOLLOWER for c", responses)
	}
}

func TestResetsProducer(t *testing.T) {
	if !resetsProducer(protocol.Errorf(kerr.OutOfOrderSequenceNumber, "")) ||
		resetsProducer(protocol.Errorf(kerr.NotLeaderForPartition, "")) ||
		resetsProducer(protocol.Errorf(kerr.CorruptMessage, "")) {
		t.Error("resetsProducer misclassified an error")
	}
}

// A single replica confirms its current epoch and rejects any other.
func TestConfirmLeadership(t *testing.T) {
	n := newSingleNode(t)
	var responses []*protocol.Error
	confirm := func(epoch int32) {
		n.ref.Send(&ConfirmLeadership{Epoch: epoch, Done: func(err *protocol.Error) {
			responses = append(responses, err)
		}})
	}
	confirm(n.ref.View().Epoch)
	confirm(n.ref.View().Epoch + 1)
	if len(responses) != 2 || !slices.ContainsFunc(responses, func(e *protocol.Error) bool { return e == nil }) ||
		!slices.ContainsFunc(responses, func(e *protocol.Error) bool {
			return e != nil && e.Kafka == kerr.NotLeaderForPartition
		}) {
		t.Errorf("got %v, want one success and one error", responses)
	}
}
