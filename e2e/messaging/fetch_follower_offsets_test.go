package messaging

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A follower validates the leader epoch before its role, and serves ListOffsets only for the debugging replica ID.
func TestListOffsetsAtFollower(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	client := c.Client()
	for _, tc := range []struct {
		replicaID, epoch int32
		want             error
	}{{-1, -1, kerr.NotLeaderForPartition}, {-1, 0, kerr.FencedLeaderEpoch}, {-2, -1, nil}} {
		r := &kmsg.ListOffsetsRequest{ReplicaID: tc.replicaID, Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic:      "t",
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: tc.epoch, Timestamp: -1}},
		}}}
		polltest.Eventually(t, "the follower's response", func(ctx context.Context) error {
			response, err := r.RequestWith(ctx, client.Broker(c.LeaderOf("t", 0)%3+1))
			if err == nil {
				err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
			}
			if !errors.Is(err, tc.want) {
				return fmt.Errorf("replica ID %d, epoch %d: got %v, want %v", tc.replicaID, tc.epoch, err, tc.want)
			}
			return nil
		})
	}
}
