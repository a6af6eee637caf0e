package handler

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// checkPoolIsolation exhausts a pool with many small allocations of one tenant, before and after a second
// tenant and an administrator allocate. allocate uses a new connection, and returns a function that reports
// whether the allocation exists.
func checkPoolIsolation(t *testing.T, allocate func(as fairshare.Tenant, partitions int) (exists func() bool)) {
	t.Helper()
	exhaust := func() (retained int) {
		var all []func() bool
		for range 100 {
			all = append(all, allocate(fairshare.Tenant{ID: 1}, 1))
		}
		for _, exists := range all {
			if exists() {
				retained++
			}
		}
		return retained
	}
	if n := exhaust(); n != isolationPoolSize {
		t.Errorf("sole tenant retained %d allocations, want %d", n, isolationPoolSize)
	}
	user, admin := allocate(fairshare.Tenant{ID: 2}, 3), allocate(fairshare.Tenant{ID: 3, Admin: true}, 3)
	if exhaust(); !user() || !admin() {
		t.Errorf("allocation retained: second tenant %t, administrator %t; want both", user(), admin())
	}
}

// isolationPoolSize is the number of single-partition allocations that fit in each tested pool.
const isolationPoolSize = 32

// isolationLimits makes either the session count or the memory the limiting resource.
var isolationLimits = []struct{ slots, memory int }{{isolationPoolSize, 1000}, {1000, isolationPoolSize}}

func TestTenantIsolationFetchSessions(t *testing.T) {
	const allocationBytes = sessionBytes + partitionBytes + topicBytes + int64(len("t"))
	for _, limit := range isolationLimits {
		s := newFetchSessions(func() int { return limit.slots },
			func() int64 { return int64(limit.memory) * allocationBytes },
			func() time.Time { return time.Time{} }, nil)
		checkPoolIsolation(t, func(as fairshare.Tenant, partitions int) func() bool {
			session := newFetchSession()
			session.tenant = as
			session.update(newSessionFetchRequest("t", 0, 1))
			s.tryInsert(session, make(chan struct{}))
			s.resizeReservation(session, int64(partitions-1)*allocationBytes)
			return func() bool { return s.byID[session.id] != nil }
		})
	}
}

func TestTenantIsolationShareSessions(t *testing.T) {
	for _, limit := range isolationLimits {
		s := newShareSessions(&memberRecorder{}, func() int { return limit.slots },
			func() int64 { return int64(limit.memory) * partitionBytes }, nil)
		members := 0
		checkPoolIsolation(t, func(as fairshare.Tenant, partitions int) func() bool {
			members++
			id := shareMember{"g", fmt.Sprint(members)}
			session, err := s.create(as, id, make(chan struct{}))
			for i := 0; i < partitions && err == nil; i++ {
				_, _, err = s.updatePartitions(session, []topicIDPartition{{partition: int32(i)}}, nil)
			}
			return func() bool { return s.byMember[id] != nil }
		})
	}
}

func TestTenantIsolationWaitingFetches(t *testing.T) {
	s := newFetchSessions(nil, func() int64 { return isolationPoolSize * readBytes / 4 }, nil, nil)
	checkPoolIsolation(t, func(as fairshare.Tenant, partitions int) func() bool {
		r := &server.Request{Tenant: as, Connection: &server.Connection{Closed: make(chan struct{})}}
		f := &fetchState{call: &Call{Request: r}, cancel: newCancelSignal(), bytes: int64(partitions) * readBytes}
		s.waiters.register(f)
		return func() bool { return !f.evicted.Load() }
	})
}

func TestTenantIsolationReplicas(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 4), 16}
	for i, tenant := range []fairshare.Tenant{{ID: 1}, {ID: 2}, {ID: 3, Admin: true}} {
		handle := func(call *Call) {
			call.Tenant = tenant
			createTopics(call)
		}
		created := 0
		for ; created < 100; created++ {
			r := createTopicsRequest([]string{fmt.Sprint(i, "-", created)}, 1, 1)
			r.ValidateOnly, r.TimeoutMillis = false, hangTimeoutMillis
			if callHandler[*kmsg.CreateTopicsResponse](t, c, handle, r).Topics[0].ErrorCode != 0 {
				break
			}
		}
		if want := []int{61, 8, 4}[i]; created != want { // The fixture uses 3 of 64 replicas.
			t.Errorf("tenant %v created %d replicas, want %d", tenant, created, want)
		}
	}
}
