package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// createPartitions adds partitions to topics.
func createPartitions(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.CreatePartitionsRequest)
		r := request.ResponseKind().(*kmsg.CreatePartitionsResponse)
		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()
		named := times(request.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
		r.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(request.Topics))
		beside, behind := new(siblings), c.syncMetadataForTopics(ctx, authz.Alter)
		inParts(c.Cluster.Runtime(), len(request.Topics), func(i int) {
			t, err := request.Topics[i], error(errTopicTwice)
			if behind != nil {
				err = behind
			} else if named[t.Topic] == 1 {
				err = c.addPartitions(ctx, t, beside, request.ValidateOnly)
			}
			r.Topics[i] = kmsg.NewCreatePartitionsResponseTopic()
			r.Topics[i].Topic, r.Topics[i].ErrorCode, r.Topics[i].ErrorMessage = t.Topic, protocol.Code(err), protocol.Detail(err)
		})
		c.Respond(r)
	})
}

var errTopicTwice = protocol.Errorf(kerr.InvalidRequest, "Duplicate topic name.")

// addPartitions adds partitions to a topic, as long as the request has room for more.
func (c *Call) addPartitions(ctx context.Context, want kmsg.CreatePartitionsRequestTopic, beside *siblings, validateOnly bool) error {
	t, unknown := c.Topic(want.Topic, [16]byte{}, false, authz.Alter)
	if unknown != nil {
		return unknown
	}
	more := int(want.Count) - len(t.Partitions)
	if more > 0 && !beside.take(more) {
		return errTooManyAtOnce
	}
	if more > 0 && !validateOnly {
		if err := c.chargeMutationQuota(more, 3); err != nil {
			return err
		}
	}
	return addPartitions(ctx, c.Cluster, t, want, beside, validateOnly)
}

func addPartitions(ctx context.Context, c Cluster, t *metadata.Topic, want kmsg.CreatePartitionsRequestTopic, beside *siblings, validateOnly bool) error {
	have := len(t.Partitions)
	more := int(want.Count) - have
	switch {
	case more == 0:
		return protocol.Errorf(kerr.InvalidPartitions, "Topic already has %d partition(s).", have)
	case more < 0:
		return protocol.Errorf(kerr.InvalidPartitions, "The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, have, want.Count)
	case t.Name == metadata.ConsumerOffsets, t.Name == metadata.TransactionState, t.Name == metadata.ShareGroupState:
		return protocol.Errorf(kerr.InvalidPartitions, "the partitions of %s say who coordinates what: their number stays as it is", t.Name)
	}
	if more > mostPartitionsAtOnce {
		return errTooManyAtOnce
	}
	first := t.Partitions[0]
	placement, err := assigned(want, more)
	if err != nil {
		return err
	}
	homes := c.Image().NumEligibleNodes()
	replicas := max(first.ReplicationFactor(), min(first.TargetVoters, homes))
	if placement == nil {
		if err := supervisor.CheckReplicationFactor(replicas, homes); err != nil {
			return err
		}
	} else if rejected := c.Image().ValidatePlacement(placement, first.ReplicationFactor()); rejected != nil {
		return rejected
	}
	if full := beside.roomFor(c, more*len(first.Replicas)); full != nil {
		return full
	}
	if validateOnly {
		return nil
	}
	command := &metadata.CreatePartitions{ID: t.ID, From: have, Placement: placement, TargetVoters: first.TargetVoters}
	if placement != nil {
		err = submitCommand(ctx, c, metadata.Command{CreatePartitions: command})
	} else {
		r := supervisor.Request{CreatePartitions: command, Partitions: more, ReplicationFactor: replicas}
		err = commandError(c.Place(ctx, r))
	}
	if err != nil {
		return err
	}
	awaitLeaders(ctx, c, t.Name)
	return addReaders(ctx, c, t.Name, have)
}

// addReaders gives the partitions of a topic from one on as many read-only replicas as its first
// partition has.
func addReaders(ctx context.Context, c Cluster, topic string, from int) error {
	image := c.Image()
	t, gone := topicByName(image, topic)
	if gone != nil {
		return nil // deleted meanwhile
	}
	readers := len(t.Partitions[0].Replicas) - t.Partitions[0].ReplicationFactor()
	if readers == 0 {
		return nil
	}
	added := *t
	added.Partitions = t.Partitions[from:]
	requests, err := supervisor.ReadReplicaRequests(image, &added, readers)
	if err == nil {
		failed := make([]error, len(requests))
		inParts(c.Runtime(), len(requests), func(i int) {
			failed[i] = commandError(c.Place(ctx, requests[i]))
		})
		err = cmp.Or(failed...)
	}
	if err != nil {
		return protocol.Errorf(kerr.InvalidReplicationFactor, "the partitions were added, but not all of their %d read-only replicas, which `troupe topic alter %s --read-replicas %d` does: %v",
			readers, topic, readers, err)
	}
	return nil
}

// assigned returns the client's own placement, nil if it gave none.
func assigned(want kmsg.CreatePartitionsRequestTopic, more int) (placement [][]metadata.NodeID, err error) {
	if want.Assignment == nil { // an empty one is too short
		return nil, nil
	}
	if len(want.Assignment) != more {
		return nil, protocol.Errorf(kerr.InvalidReplicaAssignment, "Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", more, len(want.Assignment))
	}
	for _, a := range want.Assignment {
		placement = append(placement, nodeIDs(a.Replicas))
	}
	return placement, nil
}
