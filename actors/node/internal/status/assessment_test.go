package status

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newObserverWithPeer returns an observer whose only peer, node 0, has the lowest ID.
func newObserverWithPeer(respond func(context.Context) ([]byte, error)) *Observer {
	o := newTestObserver(actors.Goroutines{}, funcTransport{
		handle: func(ctx context.Context, _ metadata.NodeID, _ string, _ []byte) ([]byte, error) {
			return respond(ctx)
		},
	}, stubDeps{})
	o.nodeCtx.SetHealth(nodehealth.HealthyView(1, 0))
	o.nodeCtx.SetImage(&metadata.Image{ClusterID: "c", Nodes: map[metadata.NodeID]*metadata.Node{0: {}}})
	return o
}

func TestAssessmentIsRefreshedInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		o := newObserverWithPeer(func(ctx context.Context) ([]byte, error) {
			if calls.Add(1) == 3 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return metadata.Marshal(Assessment{AgeMS: 2000})
		})
		const absent = -1
		for _, step := range []struct {
			name  string
			after time.Duration
			ageMS int64
			calls int32
		}{
			{"first scrape", time.Second, absent, 1},
			{"cached", 7 * time.Second, 9000, 1},
			{"due", time.Second, 10_000, 2},
			{"peer hangs", time.Minute, 62_000, 3},
			{"request in flight", time.Second, 63_000, 3},
			{"request failed", assessmentTimeout, absent, 4},
			{"recovered", time.Second, 3000, 4},
			{"expired", maxAssessmentAge, absent, 5},
		} {
			o.nodeCtx.Sleep(step.after)
			start, age := time.Now(), int64(absent)
			if a := o.clusterStats().Assessment; a != nil {
				age = a.AgeMS
			}
			synctest.Wait()
			if age != step.ageMS || calls.Load() != step.calls || time.Since(start) != 0 {
				t.Errorf("%+v: got age %d and %d calls after waiting %s", step, age, calls.Load(), time.Since(start))
			}
		}
	})
}

func TestAssessmentIsSharedByAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports atomic.Int32
		o := newObserverWithPeer(func(context.Context) ([]byte, error) {
			reports.Add(1)
			return metadata.Marshal(clusterhealth.Report{
				Conditions: []clusterhealth.Condition{{Kind: clusterhealth.WorkSuspended}},
			})
		})
		for round := range int32(2) {
			for from := range metadata.NodeID(50) {
				go func() {
					a, err := o.handleAssessment(from, rpc.Empty{})
					suspended := slices.ContainsFunc(a.Causes, func(c clusterhealth.CauseCount) bool {
						return c.Kind == clusterhealth.WorkSuspended && c.Count == 1
					})
					if err != nil || a.Quorum || !suspended {
						t.Errorf("got %+v, %v, want suspended work and no quorum", a, err)
					}
				}()
			}
			o.nodeCtx.Sleep(assessmentInterval)
			if got := reports.Load(); got != round+1 {
				t.Errorf("got %d reports in %d intervals, want one per interval", got, round+1)
			}
		}
	})
}
