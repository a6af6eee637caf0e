package handler

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol"
)

// quotaEntry returns a request entry that sets one quota. A nil name selects the default entity.
func quotaEntry(kind string, name *string, key string, value float64) kmsg.AlterClientQuotasRequestEntry {
	return kmsg.AlterClientQuotasRequestEntry{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}},
	}
}

func TestClientQuotasAreAlteredAndDescribed(t *testing.T) {
	c, id := newACLCluster(t), "c"
	r := kmsg.NewPtrAlterClientQuotasRequest()
	r.Entries = []kmsg.AlterClientQuotasRequestEntry{
		quotaEntry("client-id", &id, "producer_byte_rate", 100),
		quotaEntry("client-id", &id, "consumer_byte_rate", 100), quotaEntry("user", nil, "request_percentage", 0.5),
		quotaEntry("user", &id, "connection_creation_rate", 1), quotaEntry("ip", &id, "connection_creation_rate", 1),
		quotaEntry("group", &id, "x", 1),
	}
	r.ValidateOnly = true
	for range 2 {
		got := ""
		for _, e := range callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, r).Entries {
			got += fmt.Sprint(e.ErrorCode, " ")
		}
		if got != "0 42 0 42 42 42 " {
			t.Errorf("%q", got)
		}
		if r.ValidateOnly && c.Image().Quotas != nil {
			t.Error("validate-only request changed the quotas")
		}
		r.ValidateOnly = false
	}
	component := func(kind string, match kmsg.QuotasMatchType,
		name *string) []kmsg.DescribeClientQuotasRequestComponent {
		return []kmsg.DescribeClientQuotasRequestComponent{{EntityType: kind, MatchType: match, Match: name}}
	}
	for _, w := range []struct {
		components []kmsg.DescribeClientQuotasRequestComponent
		strict     bool
		code       int16
		n          int
	}{
		{n: 2}, {strict: true}, {components: component("user", 2, nil), n: 1},
		{components: component("user", 1, nil), strict: true, n: 1},
		{components: component("client-id", 0, &id), n: 1}, {components: component("user", 0, &id)},
		{components: component("user", 0, nil), code: kerr.InvalidRequest.Code},
		{components: component("group", 2, nil), code: kerr.UnsupportedVersion.Code},
		{components: component("user", 3, nil), code: kerr.InvalidRequest.Code},
	} {
		d := kmsg.NewPtrDescribeClientQuotasRequest()
		d.Components, d.Strict = w.components, w.strict
		if got := callHandler[*kmsg.DescribeClientQuotasResponse](t, c, describeClientQuotas,
			d); got.ErrorCode != w.code || len(got.Entries) != w.n {
			t.Errorf("%+v: %+v", w, got)
		}
	}
}

// quotaCluster is a fake cluster that tracks quota usage.
type quotaCluster struct {
	aclCluster
	tracker *quota.Manager
}

func (q quotaCluster) Quotas() *quota.Manager { return q.tracker }

// Requests over the mutation quota are rejected if their version supports KIP-599, and are
// otherwise throttled.
func TestMutationQuotaThrottlesOrRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := quotaCluster{newACLCluster(t), quota.NewManager()}
		r := kmsg.NewPtrAlterClientQuotasRequest()
		r.Entries = []kmsg.AlterClientQuotasRequestEntry{quotaEntry("user", nil, "controller_mutation_rate", 1)}
		callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, r)
		create := func(version int16) (*kmsg.CreateTopicsResponse, error) {
			p := server.NewPending()
			body := kmsg.NewPtrCreateTopicsRequest()
			body.Version = version
			call := &Call{Request: &server.Request{Body: body}, Cluster: c, pending: p}
			call.From.Principal.Name = "u"
			var err error
			call.handleWithQuotas(c.Image().Quotas, func(*Call) {
				err = call.chargeMutationQuota(15, 6)
				call.Respond(body.ResponseKind())
			})
			return p.Response().(*kmsg.CreateTopicsResponse), err
		}
		for i, version := range []int16{6, 6, 5, 5} {
			got, err := create(version)
			wait := time.Duration(got.ThrottleMillis) * time.Millisecond
			if rejected := protocol.Code(err) == kerr.ThrottlingQuotaExceeded.Code; rejected != (i == 1) ||
				wait < 4*time.Second {
				t.Errorf("request %d: unexpected error %v or throttle time %v", i, err, wait)
			}
		}
	})
}

// Unauthenticated clients share one principal, so a quota would let one client block all logins.
func TestQuotaNotAppliedBeforeAuthentication(t *testing.T) {
	c := quotaCluster{newACLCluster(t), quota.NewManager()}
	r := kmsg.NewPtrAlterClientQuotasRequest()
	r.Entries = []kmsg.AlterClientQuotasRequestEntry{quotaEntry("user", nil, "request_percentage", 1)}
	callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, r)
	security, err := authn.New(authn.Options{Listeners: []string{"SASL_PLAINTEXT"}})
	if err != nil {
		t.Fatal(err)
	}
	body, counted := kmsg.NewPtrApiVersionsRequest(), false
	table := &Table{cluster: c, handlers: map[int16]boundAPI{body.Key(): {handle: func(c *Call) {
		counted = c.usage != nil
	}}}}
	for _, w := range []struct {
		session *authn.Session
		counts  bool
	}{{security.Listener("SASL_PLAINTEXT").NewSession(netip.Addr{}, nil), false}, {nil, true}} {
		table.Handle(&server.Request{Body: body, Connection: &server.Connection{Session: w.session}},
			server.NewPending())
		if counted != w.counts {
			t.Errorf("counted: %v, want %v", counted, w.counts)
		}
	}
}

// A fetch can wait indefinitely. If it used the quotas from its arrival time, each retry would
// erase the debt accrued under a newer, lower quota.
func TestWaitingFetchUsesCurrentQuota(t *testing.T) {
	c := quotaCluster{newACLCluster(t), quota.NewManager()}
	alter := func(rate float64, remove bool) {
		r := kmsg.NewPtrAlterClientQuotasRequest()
		r.Entries = []kmsg.AlterClientQuotasRequestEntry{quotaEntry("user", nil, "consumer_byte_rate", rate)}
		r.Entries[0].Ops[0].Remove = remove
		callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, r)
	}
	alter(1e9, false)
	waiting := &Call{
		Request: &server.Request{Body: kmsg.NewPtrFetchRequest()},
		Cluster: c,
		pending: server.NewPending(),
	}
	waiting.From.Principal.Name = "u"
	waiting.handleWithQuotas(c.Image().Quotas, func(*Call) {})
	alter(100, false)
	c.tracker.Charge(c.Image().Quotas, c.Runtime().Now(), waiting.usage.client, quota.FetchBytes, 1e6)
	if overQuota, limit := waiting.isOverFetchQuota(), waiting.maxFetchBytes(1<<20); !overQuota || limit != 1000 {
		t.Errorf("got over quota %v and limit %d bytes, want true and 1000", overQuota, limit)
	}
	if !c.tracker.ExceedsMaxThrottle(c.Image().Quotas, c.Runtime().Now(), waiting.usage.client, quota.FetchBytes) {
		t.Error("the waiting fetch erased the quota debt")
	}
	alter(0, true)
	if overQuota, limit := waiting.isOverFetchQuota(), waiting.maxFetchBytes(1<<20); overQuota || limit != 1<<20 {
		t.Errorf("without quotas: got over quota %v and limit %d bytes, want false and 1 MiB", overQuota, limit)
	}
}

// kafka-configs describes an entity before removing its quota, and Java sends IPv6 addresses in
// expanded form.
func TestDescribeClientQuotasNormalizesIP(t *testing.T) {
	for _, ip := range []string{"2001:db8:0:0:0:0:0:1", "2001:DB8::1", "::ffff:10.0.0.1", "10.0.0.1"} {
		c := newACLCluster(t)
		set := &kmsg.AlterClientQuotasRequest{
			Entries: []kmsg.AlterClientQuotasRequestEntry{quotaEntry("ip", &ip, "connection_creation_rate", 1)},
		}
		callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, set)
		for requested, want := range map[string]int{ip: 1, "10.0.0.2": 0, "host": 0} {
			r := &kmsg.DescribeClientQuotasRequest{
				Components: []kmsg.DescribeClientQuotasRequestComponent{
					{EntityType: "ip", Match: kmsg.StringPtr(requested)},
				},
			}
			if got := callHandler[*kmsg.DescribeClientQuotasResponse](t, c, describeClientQuotas,
				r); got.ErrorCode != 0 || len(got.Entries) != want {
				t.Errorf("quota on %s, filter %s: unexpected response %+v", ip, requested, got)
			}
		}
	}
}
