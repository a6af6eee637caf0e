package cli

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fixedLeader responds to Metadata with one partition that has this leader.
type fixedLeader int32

func (l fixedLeader) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	partitions := []kmsg.MetadataResponseTopicPartition{{Leader: int32(l)}}
	return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{Partitions: partitions}}}, nil
}

func TestListFromCoordinators(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	for name, test := range map[string]struct {
		err      error
		failsFor time.Duration
		leader   fixedLeader
		want     string
	}{
		"failover":     {refused, 9 * time.Second, 1, "all"},
		"shard error":  {&kadm.ShardErrors{Errs: []kadm.ShardError{{Err: refused}}}, 9 * time.Second, 1, "all"},
		"leaderless":   {refused, 9 * time.Second, -1, "partial"},
		"still listed": {refused, time.Hour, 1, "partial"},
		"other error":  {kerr.ClusterAuthorizationFailed, time.Second, 1, "partial"},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			got, err := ListFromCoordinators(t.Context(), test.leader, "state", func(context.Context) (string, error) {
				if time.Since(start) < test.failsFor {
					return "partial", test.err
				}
				return "all", nil
			})
			if got != test.want || (err == nil) != (got == "all") {
				t.Errorf("%s: got %q, %v; want %q", name, got, err, test.want)
			}
		})
	}
}
