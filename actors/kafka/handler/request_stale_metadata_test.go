package handler

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// lagging is a node that hears of nothing that others change, until it submits something itself.
// One goroutine may use it at a time.
type lagging struct {
	*bounded
	image *metadata.Image
}

func lag(b *bounded) *lagging { return &lagging{b, b.Image()} }

func (l *lagging) Image() *metadata.Image { return l.image }

func (l *lagging) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return l.placeAndSubmit(ctx, l, r)
}

func (l *lagging) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	r, err := l.bounded.Submit(ctx, c)
	l.image = l.bounded.Image()
	return r, err
}

// edit is a change of one setting.
type edit struct {
	of          configResourceKey
	op          kmsg.IncrementalAlterConfigOp // or replacing
	name, value string
}

// replacing stands for AlterConfigs among the operations of IncrementalAlterConfigs.
const replacing kmsg.IncrementalAlterConfigOp = -1

func (e edit) String() string { return fmt.Sprint(e.of.name, ": ", e.op, " ", e.name, "=", e.value) }

// at asks a node for it.
func (e edit) at(t *testing.T, c Cluster) error {
	t.Helper()
	if e.op == replacing {
		r := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: e.of.kind, ResourceName: e.of.name, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: e.name, Value: &e.value}},
		}}}
		return kerr.ErrorForCode(answer[*kmsg.AlterConfigsResponse](t, c, alterConfigs, r).Resources[0].ErrorCode)
	}
	r := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: e.of.kind, ResourceName: e.of.name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: e.name, Op: e.op, Value: &e.value}},
	}}}
	return kerr.ErrorForCode(answer[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r).Resources[0].ErrorCode)
}

// edits are all operations on a list of each kind of resource.
func edits() (all []edit) {
	for _, list := range []struct {
		of         configResourceKey
		name, a, b string
	}{
		{configResourceKey{kmsg.ConfigResourceTypeTopic, "t"}, "cleanup.policy", "compact", "delete"},
		{configResourceKey{kmsg.ConfigResourceTypeBroker, ""}, "log.cleanup.policy", "compact", "delete"},
		{configResourceKey{kmsg.ConfigResourceTypeClientMetrics, "shop"}, "metrics", "a.", "b."},
	} {
		for op := replacing; op <= kmsg.IncrementalAlterConfigOpSubtract; op++ {
			for _, value := range []string{list.a, list.b, list.a + "," + list.b} {
				all = append(all, edit{list.of, op, list.name, value})
			}
		}
	}
	return all
}

// Two changes, the second after the answer to the first, come to the same at any two nodes as at
// one.
func TestSettingsAreChangedAlikeAtANodeThatIsBehind(t *testing.T) {
	outcome := func(first, second edit, elsewhere bool) string {
		one := &bounded{newFakeCluster(t, 3), 1000}
		other := Cluster(one)
		if elsewhere {
			other = lag(one)
		}
		errs := []error{first.at(t, one), second.at(t, other)}
		i := one.Image()
		return fmt.Sprint(errs, i.Topics["t"].Configs, i.NodeConfigs[metadata.DefaultNode], i.ClientMetrics)
	}
	for _, first := range edits() {
		for _, second := range edits() {
			if got, want := outcome(first, second, true), outcome(first, second, false); got != want {
				t.Errorf("%v, and at another node %v: %s, want %s", first, second, got, want)
			}
		}
	}
}

// overtaken is a node at which something else is committed between the making of a change of
// settings and its turn, so many times. One goroutine may use it at a time.
type overtaken struct {
	*bounded
	times int
	by    func()
}

func (o *overtaken) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if c.AllocateProducerIDs == nil && o.times > 0 {
		o.times--
		o.by()
	}
	return o.bounded.Submit(ctx, c)
}

// lags are changes of two settings that have to agree.
func lags() (all []edit) {
	for _, name := range []string{minLagSetting, maxLagSetting} {
		for _, value := range []string{"10", "20"} {
			all = append(all, edit{configResourceKey{kmsg.ConfigResourceTypeTopic, "t"}, kmsg.IncrementalAlterConfigOpSet, name, value})
		}
	}
	return all
}

// Two changes at the same time come to what they do one after the other, in one order or the other.
func TestSettingsAreChangedOneAfterTheOther(t *testing.T) {
	outcome := func(run func(c *bounded, errs *[2]error)) string {
		c, errs := &bounded{newFakeCluster(t, 3), 1000}, [2]error{}
		run(c, &errs)
		i := c.Image()
		return fmt.Sprint(errs, i.Topics["t"].Configs, i.NodeConfigs[metadata.DefaultNode], i.ClientMetrics)
	}
	all := append(edits(), lags()...)
	for _, a := range all {
		for _, b := range all {
			if a.of != b.of {
				continue
			}
			ab := outcome(func(c *bounded, errs *[2]error) { errs[0] = a.at(t, c); errs[1] = b.at(t, c) })
			ba := outcome(func(c *bounded, errs *[2]error) { errs[1] = b.at(t, c); errs[0] = a.at(t, c) })
			got := outcome(func(c *bounded, errs *[2]error) {
				node := &overtaken{c, 1, func() { errs[1] = b.at(t, c) }}
				if errs[0] = a.at(t, node); node.times > 0 {
					node.by() // a had nothing to submit
				}
			})
			if got != ab && got != ba {
				t.Errorf("%v, overtaken by %v: %s, want %s or %s", a, b, got, ab, ba)
			}
		}
	}
}

func TestAChangeThatIsAlwaysOvertakenEnds(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	add := func(item string) edit {
		return edit{configResourceKey{kmsg.ConfigResourceTypeClientMetrics, "shop"}, kmsg.IncrementalAlterConfigOpAppend, "metrics", item}
	}
	node := &overtaken{bounded: c, times: 2 * maxAlterAttempts}
	node.by = func() {
		if err := add(fmt.Sprint("other", node.times)).at(t, c); err != nil {
			t.Error(err)
		}
	}
	err := add("mine").at(t, node)
	if list := c.Image().ClientMetrics["shop"]["metrics"]; !errors.Is(err, kerr.RequestTimedOut) || node.times != maxAlterAttempts || strings.Contains(list, "mine") {
		t.Errorf("%v, after %d tries; the list is %s", err, 2*maxAlterAttempts-node.times, list)
	}
}

// The metadata is JSON, which would make another name of it.
func TestSettingsNeedANameInUTF8(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	for _, e := range []edit{
		{configResourceKey{kmsg.ConfigResourceTypeClientMetrics, "a\xff"}, kmsg.IncrementalAlterConfigOpAppend, "metrics", "a."},
		{configResourceKey{kmsg.ConfigResourceTypeGroupConfig, "a\xff"}, replacing, "consumer.session.timeout.ms", "50000"},
	} {
		if err := e.at(t, c); !errors.Is(err, kerr.InvalidRequest) || len(c.Image().ClientMetrics)+len(c.Image().GroupConfigs) > 0 {
			t.Errorf("%q: %v", e, err)
		}
	}
}

func TestANewTopicIsAlteredAtANodeThatIsBehind(t *testing.T) {
	for _, op := range []kmsg.IncrementalAlterConfigOp{replacing, kmsg.IncrementalAlterConfigOpSet} {
		one := &bounded{newFakeCluster(t, 3), 1000}
		other := lag(one)
		one.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "new", ID: metadata.TopicID{2}, Placement: placements(1, 1)}})
		if err := (edit{configResourceKey{kmsg.ConfigResourceTypeTopic, "new"}, op, "retention.ms", "5"}).at(t, other); err != nil {
			t.Errorf("%v: %v", op, err)
		}
	}
}

// forbidding lets nobody do anything.
type forbidding struct{ authz.AllowAll }

func (forbidding) Allows(authz.Client, authz.Operation, authz.Resource) bool { return false }

// To catch up takes an entry of the metadata's log, which is not for everybody to make.
func TestWhoMayChangeNothingHasNothingCommitted(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	c.authorizer = forbidding{}
	before := c.Image()
	for _, e := range edits() {
		if err := e.at(t, c); !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) || c.Image() != before {
			t.Fatalf("%v: %v; the metadata went from entry %d to %d", e, err, before.Index, c.Image().Index)
		}
	}
}

// stranded is a node that cannot catch up, and whose changes would be taken.
type stranded struct{ *bounded }

func (c stranded) Submit(ctx context.Context, command metadata.Command) (metadata.Result, error) {
	if command.AllocateProducerIDs != nil {
		return (&refusing{c.bounded, kerr.RequestTimedOut}).Submit(ctx, command)
	}
	return c.bounded.Submit(ctx, command)
}

func TestANodeThatCannotCatchUpChangesNothing(t *testing.T) {
	c := stranded{&bounded{newFakeCluster(t, 3), 1000}}
	before := c.Image()
	for _, e := range edits() {
		if err := e.at(t, c); !errors.Is(err, kerr.RequestTimedOut) || c.Image() != before {
			t.Fatalf("%v: %v; the metadata went from entry %d to %d", e, err, before.Index, c.Image().Index)
		}
	}
}

// issuing is a cluster that has a secret for delegation tokens.
type issuing struct{ Cluster }

func (i issuing) Setting(name string) configdef.Value {
	if name == configdef.TokenSecret {
		return configdef.StoredValues(configdef.Broker, map[string]string{name: "secret"})[name]
	}
	return i.Cluster.Setting(name)
}

// loggedIn has a handler called by a client that may have tokens.
func loggedIn(t *testing.T, handle func(*Call)) func(*Call) {
	t.Helper()
	security, err := authn.New(authn.Options{Listeners: []string{"SASL_PLAINTEXT"}})
	if err != nil {
		t.Fatal(err)
	}
	listener := security.Listener("SASL_PLAINTEXT")
	session := listener.NewSession(netip.Addr{}, nil)
	listener.Protocol = authn.SSL // for a moment: there a client is known without an exchange
	if err := session.OnTLSHandshake(tls.ConnectionState{}); err != nil {
		t.Fatal(err)
	}
	listener.Protocol = authn.SASLPlaintext
	return func(c *Call) {
		c.Connection.Session, c.From.Principal = session, session.Principal()
		handle(c)
	}
}

func TestANewTokenIsFoundAtANodeThatIsBehind(t *testing.T) {
	one := &bounded{newFakeCluster(t, 3), 1000}
	second, third, fourth := issuing{lag(one)}, issuing{lag(one)}, issuing{lag(one)}
	made := answer[*kmsg.CreateDelegationTokenResponse](t, issuing{one}, loggedIn(t, createDelegationToken), kmsg.NewPtrCreateDelegationTokenRequest())
	if err := kerr.ErrorForCode(made.ErrorCode); err != nil {
		t.Fatal(err)
	}
	if seen := answer[*kmsg.DescribeDelegationTokenResponse](t, fourth, loggedIn(t, describeDelegationToken), kmsg.NewPtrDescribeDelegationTokenRequest()); len(seen.TokenDetails) != 1 {
		t.Errorf("%d tokens are described: %v", len(seen.TokenDetails), kerr.ErrorForCode(seen.ErrorCode))
	}
	renewed := answer[*kmsg.RenewDelegationTokenResponse](t, second, loggedIn(t, renewDelegationToken), &kmsg.RenewDelegationTokenRequest{HMAC: made.HMAC})
	if err := kerr.ErrorForCode(renewed.ErrorCode); err != nil {
		t.Errorf("renewed: %v", err)
	}
	ended := answer[*kmsg.ExpireDelegationTokenResponse](t, third, loggedIn(t, expireDelegationToken), &kmsg.ExpireDelegationTokenRequest{HMAC: made.HMAC, ExpiryPeriodMillis: -1})
	if err := kerr.ErrorForCode(ended.ErrorCode); err != nil || len(one.Image().Tokens) > 0 {
		t.Errorf("ended: %v; %d tokens are left", err, len(one.Image().Tokens))
	}
}

// A password that stays because its deletion was refused still lets somebody in.
func TestANewCredentialIsDeletedAtANodeThatIsBehind(t *testing.T) {
	one := &bounded{newFakeCluster(t, 3), 1000}
	other := lag(one)
	set := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "bob", Mechanism: 1, Iterations: 4096, Salt: make([]byte, 16), SaltedPassword: make([]byte, 32)},
	}}
	deletion := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "bob", Mechanism: 1}}}
	for i, step := range []struct {
		at      Cluster
		request kmsg.Request
		want    int16
	}{{one, set, 0}, {other, deletion, 0}, {one, deletion, kerr.ResourceNotFound.Code}} {
		r := answer[*kmsg.AlterUserSCRAMCredentialsResponse](t, step.at, alterUserSCRAMCredentials, step.request).Results[0]
		if r.ErrorCode != step.want {
			t.Fatalf("step %d: %v, want %v", i, told(r.ErrorCode, r.ErrorMessage), kerr.ErrorForCode(step.want))
		}
	}
}
