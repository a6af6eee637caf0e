package schemaregistry

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

var alice, bob = fairshare.Tenant{ID: 1}, fairshare.Tenant{ID: 2}

func newTestLane(slots int) *lane {
	return &lane{pool: &workPool{runtime: actors.Goroutines{}, name: "p", capacity: 80}, slots: slots}
}

func isRunning(j *job) bool { return slices.Contains(j.queue.running, j) }

func TestWorkPoolAdmission(t *testing.T) {
	l := newTestLane(2)
	var jobs []*job
	for _, c := range []struct {
		name   string
		tenant fairshare.Tenant
		bytes  int64
		runs   bool
	}{
		{"entire capacity", alice, 80, true},
		{"over the limit", alice, 1000, true},
		{"third slot of a tenant", alice, 0, false},
		{"above the headroom", bob, 11, false},
		{"within the headroom", bob, 10, true},
		{"last spare slot", fairshare.Tenant{ID: 3}, 0, true},
		{"no spare slot", fairshare.Tenant{ID: 4}, 0, false},
		{"administrator", fairshare.Tenant{ID: 5, Admin: true}, 5, true},
	} {
		j := l.enqueue(c.tenant, c.name, c.bytes)
		if isRunning(j) != c.runs {
			t.Errorf("%s: running = %t, want %t", c.name, !c.runs, c.runs)
		}
		jobs = append(jobs, j)
	}
	for _, j := range slices.Backward(jobs) {
		j.release()
	}
	if p := l.pool; p.level().Used != 0 || p.overLimit != nil || len(p.queues) > 0 || l.running != 0 {
		t.Errorf("the idle pool retains resources: %+v", p)
	}
}

func TestWorkPoolAlternatesTenantsAndTopics(t *testing.T) {
	l := newTestLane(1)
	var jobs []*job
	for _, topic := range []string{"a", "a", "a", "b"} {
		jobs = append(jobs, l.enqueue(alice, topic, 1000))
	}
	jobs = append(jobs, l.enqueue(bob, "a", 1000), l.enqueue(bob, "a", 1000))
	for _, want := range []int{0, 4, 3, 5, 1, 2} {
		if got := slices.IndexFunc(jobs, isRunning); got != want || l.running != 1 {
			t.Fatalf("job %d is the first of %d running jobs, want only job %d", got, l.running, want)
		}
		jobs[want].release()
	}
}

func TestWorkPoolReportsOverdueJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLane(1)
		expect := func(after time.Duration, want ...host.OverdueJob) {
			t.Helper()
			l.pool.runtime.Wait(after)
			if got := l.pool.overdue(); !slices.Equal(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		first, second := l.enqueue(alice, "a", 1), l.enqueue(alice, "b", 1)
		expect(overdueWait - 1)
		expect(1, host.OverdueJob{Pool: "p", Tenant: alice.ID, Topic: "b", Age: overdueWait})
		first.release()
		expect(RequestTimeout - 1)
		expect(1, host.OverdueJob{Pool: "p", Tenant: alice.ID, Topic: "b", Running: true, Age: RequestTimeout})
		second.release()
		expect(0)
	})
}
