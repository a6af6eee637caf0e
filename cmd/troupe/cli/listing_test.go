package cli

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

// twoBrokers is a cluster in which broker 1 is healthy. The fields describe broker 2.
type twoBrokers struct {
	failed   bool          // omitted from DescribeCluster
	leader   int32         // current leader of its partition
	epoch    int32         // leader epoch of that partition
	delay    time.Duration // response time
	err      error
	failsFor time.Duration

	metadataErr error // the result of Metadata requests to any broker
}

func (c twoBrokers) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	if r.Key() == kmsg.DescribeCluster.Int16() {
		brokers := []kmsg.DescribeClusterResponseBroker{{NodeID: 1}, {NodeID: 2}}
		if c.failed {
			brokers = brokers[:1]
		}
		return &kmsg.DescribeClusterResponse{Brokers: brokers}, nil
	}
	if c.metadataErr != nil {
		return nil, c.metadataErr
	}
	partitions := []kmsg.MetadataResponseTopicPartition{{Leader: 1}, {Partition: 1, Leader: c.leader, LeaderEpoch: c.epoch}}
	return &kmsg.MetadataResponse{
		Brokers: []kmsg.MetadataResponseBroker{{NodeID: 2}, {NodeID: 1}},
		Topics:  []kmsg.MetadataResponseTopic{{Topic: new("state"), Partitions: partitions}},
	}, nil
}

func (c twoBrokers) listSince(start time.Time) ListFunc[int32] {
	return func(ctx context.Context, id int32) ([]int32, error) {
		if id == 1 {
			return []int32{id}, nil
		}
		if time.Since(start) < c.failsFor {
			return nil, c.err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(c.delay):
			return []int32{id}, nil
		}
	}
}

// untagged returns the responses of brokers that do not know clusterinfo.CoverageTag.
func untagged[T any](list ListFunc[T]) func(context.Context, int32) (adminclient.BrokerList[T], error) {
	return func(ctx context.Context, id int32) (adminclient.BrokerList[T], error) {
		entries, err := list(ctx, id)
		return adminclient.BrokerList[T]{Entries: entries}, err
	}
}

// The user may not describe the state topic, whose second partition briefly has no coordinator.
func TestListFromCoordinatorsChecksCoverage(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	for name, test := range map[string]struct {
		moveTime time.Duration
		err      error // of broker 2
		want     []int32
	}{
		"moved":                    {moveTime: time.Second, want: []int32{0, 1}},
		"offline":                  {moveTime: time.Hour, want: []int32{0}},
		"failed over":              {moveTime: time.Second, err: refused, want: []int32{0, 1}},
		"failed without successor": {moveTime: time.Hour, err: refused, want: []int32{0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			got, err := ListFromCoordinators(t.Context(), twoBrokers{leader: 1}, "hidden",
				func(_ context.Context, id int32) (list adminclient.BrokerList[int32], _ error) {
					switch {
					case id == 2 && test.err != nil:
						return list, test.err
					case id == 1 && time.Since(start) < test.moveTime:
						list.Entries = []int32{0}
					case id == 1:
						list.Entries = []int32{0, 1}
					}

					coverage, err := json.Marshal(clusterinfo.Coverage{Partitions: 2, Listed: list.Entries})
					list.Tags.Set(clusterinfo.CoverageTag, coverage)
					return list, err
				})

			isIncomplete := errors.As(err, new(adminclient.IncompleteListError))
			if !slices.Equal(got, test.want) || isIncomplete != (len(test.want) < 2) {
				t.Errorf("%s: got %v, %v; want %v, and an error only if that is partial", name, got, err, test.want)
			}
		})
	}
}

func TestListFromCoordinators(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	one, both := []int32{1}, []int32{2, 1}
	for name, test := range map[string]struct {
		cluster    twoBrokers
		want       []int32
		complete   bool
		maxSeconds float64 // simulated
	}{
		"slow":         {twoBrokers{leader: 2, delay: 25 * time.Second}, both, true, 25},
		"loading":      {twoBrokers{err: kerr.CoordinatorLoadInProgress, failsFor: 9 * time.Second}, both, true, 10},
		"killed":       {twoBrokers{failed: true, leader: 1, err: refused, failsFor: time.Hour}, one, true, 1},
		"hung":         {twoBrokers{failed: true, leader: 1, delay: time.Hour}, one, true, 2},
		"leaderless":   {twoBrokers{failed: true, leader: -1, delay: time.Hour}, one, false, 7},
		"still leader": {twoBrokers{leader: 2, err: refused, failsFor: time.Hour}, one, false, 6},
		"timeout":      {twoBrokers{leader: 2, delay: time.Hour}, one, false, 30},
		"denied":       {twoBrokers{leader: 1, err: kerr.ClusterAuthorizationFailed, failsFor: 1}, one, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), defaultTimeout)
			defer cancel()
			start := time.Now()
			got, err := ListFromCoordinators(ctx, test.cluster, "state", untagged(test.cluster.listSince(start)))
			if !slices.Equal(got, test.want) || (err == nil) != test.complete ||
				time.Since(start).Seconds() > test.maxSeconds {
				t.Errorf("%s: got %v, %v after %v; want %+v", name, got, err, time.Since(start), test)
			}
			if err != nil && !strings.HasPrefix(err.Error(), "the list may be incomplete: broker 2: ") {
				t.Errorf("%s: error %q does not name the broker", name, err)
			}
		})
	}
}

// All listed brokers respond successfully after the failed brokers have left the list.
func TestListFromCoordinatorsReportsOfflinePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := twoBrokers{leader: -1}
		for topic, complete := range map[string]bool{"state": false, "hidden": true} {
			got, err := ListFromCoordinators(t.Context(), cluster, topic, untagged(cluster.listSince(time.Now())))
			if len(got) != 2 || (err == nil) != complete {
				t.Errorf("%s: got %v, %v; want two entries and complete %v", topic, got, err, complete)
			}
		}
	})
}

// The partition leaves broker 2 and returns, so neither broker lists its entry.
func TestListFromCoordinatorsRepeatsAfterLeaderChange(t *testing.T) {
	for moves, want := range map[int32][]string{1: {"entry"}, 3: {"entry"}, 1000: nil} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &twoBrokers{leader: 2}
			got, err := ListFromCoordinators(t.Context(), cluster, "state",
				untagged(func(_ context.Context, id int32) ([]string, error) {
					switch {
					case id == 1:
						return nil, nil
					case cluster.epoch < moves:
						cluster.epoch++
						return nil, nil
					}
					return []string{"entry"}, nil
				}))

			if !slices.Equal(got, want) || (err == nil) != (want != nil) {
				t.Errorf("%d moves: got %q, %v; want %q, or an error if that is empty", moves, got, err, want)
			}
		})
	}
}

func TestListFromCoordinatorsReportsFailedLeaderCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &twoBrokers{leader: 2}
		got, err := ListFromCoordinators(t.Context(), cluster, "state",
			untagged(func(_ context.Context, id int32) ([]int32, error) {
				if id == 2 {
					cluster.metadataErr = errors.New("connection reset")
				}
				return []int32{id}, nil
			}))

		const want = "the list may be incomplete: describe state: connection reset"
		if len(got) != 2 || err == nil || err.Error() != want {
			t.Errorf("got %v, %v; want two entries and the error %q", got, err, want)
		}
	})
}
