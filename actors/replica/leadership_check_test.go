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
	expectResponses := func(when string, want ...string) {
		t.Helper()
		if !slices.Equal(responses, want) {
			t.Errorf("%s: got responses %q, want %q", when, responses, want)
		}
	}

	// Checks a and b each get a round, and c gets none.
	add("a")
	checkEqual(t, "needsRound() with a new check", d.needsRound(), true)
	d.assignRound(1)
	add("b")
	d.assignRound(2)
	add("c")

	d.completeThrough(1)
	expectResponses("after round 1", "a confirmed")

	d.completeThrough(9)
	expectResponses("after all rounds", "a confirmed", "b confirmed")
	checkEqual(t, "needsRound() while c is pending", d.needsRound(), true)

	d.failAll(notLeader(0))
	expectResponses("after failAll", "a confirmed", "b confirmed", "c "+kerr.NotLeaderForPartition.Message)
	checkEqual(t, "needsRound() after failAll", d.needsRound(), false)
}

func TestResetsProducer(t *testing.T) {
	for code, want := range map[*kerr.Error]bool{
		kerr.OutOfOrderSequenceNumber: true,
		kerr.NotLeaderForPartition:    false,
		kerr.CorruptMessage:           false,
	} {
		checkEqual(t, "resetsProducer("+code.Message+")", resetsProducer(protocol.Errorf(code, "")), want)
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
	requireEqual(t, "responses to the first request", len(responses), 1)
	checkEqual(t, "error for the current epoch", responses[0], nil)

	confirm(n.ref.View().Epoch + 1)
	requireEqual(t, "responses to both requests", len(responses), 2)
	checkKafkaError(t, "future epoch", responses[1], kerr.NotLeaderForPartition)
}
