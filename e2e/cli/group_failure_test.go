package cli

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const resetAllGroups = "kafka-consumer-groups --reset-offsets --all-groups --all-topics --to-earliest --execute"

// startWithAuthorizer returns a shell for one node with the topic orders, which has two records.
// Everything is allowed on a resource without ACLs.
func startWithAuthorizer(t *testing.T) shell {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 1),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("allow.everyone.if.no.acl.found", "true"))}
	s.mustRun("a\nb\n", "produce orders")
	return s
}

// deny denies only the given operations on a resource, such as "--topic orders".
func (s shell) deny(operations, resource string) {
	s.t.Helper()
	s.mustRun("", "acl create --allow ANONYMOUS --operation all "+resource)
	s.mustRun("", "acl create --deny ANONYMOUS --operation "+operations+" "+resource)
}

func TestResetNamesFailedGroupAndOmitsItsOffsets(t *testing.T) {
	s := startWithAuthorizer(t)
	s.commitGroups(3)
	s.deny("read", "--group g1")

	got := s.run("", strings.Fields(resetAllGroups)...)
	if got.code != 1 || !contains(got.err, "g1: orders-0: GROUP_AUTHORIZATION_FAILED") ||
		!contains(got.out, "g0 orders 0 0 g2 orders 0 0") {
		t.Errorf("got %+v, want an error for g1 and the new offsets of only g0 and g2", got)
	}

	got = s.run("", strings.Fields("group reset g1 --to start --yes")...)
	if got.code != 1 || got.out != "" {
		t.Errorf("got %+v, want an error and no new offset", got)
	}
}

func TestDeleteGroupsReportsGroupWithoutResponse(t *testing.T) {
	s := startWithAuthorizer(t)
	s.commitGroups(2)
	s.cluster.ControlKey(int16(kmsg.DeleteGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		response := r.ResponseKind().(*kmsg.DeleteGroupsResponse)
		response.Groups = []kmsg.DeleteGroupsResponseGroup{{Group: "g0"}}
		return response, nil, true
	})
	s.checkCommands(expect{line: "kafka-consumer-groups --delete --all-groups", err: "g1: ", code: 1})
}

// A commit needs no Metadata request after LookUpResets, and outlasts failed connection attempts.
// Without that lookup, it reports the cause of a failed Metadata request.
func TestApplyResetAfterConnectionFailures(t *testing.T) {
	s := startWithAuthorizer(t)
	s.commitGroups(1)
	planner := adminclient.New(s.client())
	g, err := planner.DescribeAnyGroup(t.Context(), "g0")
	if err != nil {
		t.Fatal(err)
	}

	apply := func(r adminclient.ResetRequest, failedDials int32) error {
		plan, err := planner.PlanReset(t.Context(), g, r)
		if err != nil {
			t.Fatal(err)
		}

		var dials atomic.Int32
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			if dials.Add(1) <= failedDials {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		admin := adminclient.New(s.client(kgo.Dialer(dial)))
		admin.CoordinatorTimeout = polltest.HangTimeout
		return cmp.Or(admin.ApplyReset(t.Context(), g, plan), plan.Err())
	}

	request := adminclient.ResetRequest{AllTopics: true}
	if err := apply(request, 5); err != nil {
		t.Errorf("after 5 refused connections: %v", err)
	}

	request.Lookups = planner.LookUpResets(t.Context(), request, g)
	var lookups atomic.Int32
	s.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		lookups.Add(int32(len(r.(*kmsg.MetadataRequest).Topics)))
		return nil, nil, false
	})
	if err := apply(request, 5); err != nil || lookups.Load() != 0 {
		t.Errorf("got %v after %d topic lookups, want neither", err, lookups.Load())
	}

	s.deny("describe", "--topic orders")
	hidden := adminclient.ResetPlan{{Target: adminclient.Target{Topic: "orders"}}}
	err = adminclient.New(s.client()).ApplyReset(t.Context(), g, hidden)
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("got %v for a hidden topic, want TOPIC_AUTHORIZATION_FAILED", err)
	}
}

// Metadata lists a stopped broker for some seconds after its groups have moved.
func TestAllGroupsIgnoresStoppedBrokerWithoutGroups(t *testing.T) {
	s := startWithAuthorizer(t)
	s.commitGroups(2)
	stopped, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	live := netip.MustParseAddrPort(s.cluster.Address(1))
	brokers := []kmsg.MetadataResponseBroker{
		{NodeID: 1, Host: live.Addr().String(), Port: int32(live.Port())},
		{NodeID: 2, Host: "127.0.0.1", Port: int32(stopped.Addr().(*net.TCPAddr).Port)},
	}
	_ = stopped.Close()

	s.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		topics := r.(*kmsg.MetadataRequest).Topics
		response := r.ResponseKind().(*kmsg.MetadataResponse)
		response.Brokers = brokers
		return response, nil, topics != nil && len(topics) == 0
	})
	s.checkCommands(expect{line: "kafka-consumer-groups --describe --all-groups --state", out: "g1 "})
}

func TestTopShowsUnknownLagOfDeniedGroup(t *testing.T) {
	s := startWithAuthorizer(t)
	s.commitGroups(2)
	s.deny("describe,read", "--group g1")
	s.checkCommands(expect{
		line: "top -n 1 --interval 200ms", out: "g0 1 - - 0 g1 - - - -",
		err: "the lag of some groups is unknown or inexact (see `troupe group describe`): GROUP_AUTHORIZATION_FAILED",
	})
}
