//go:build kafka

package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// guest is somebody with some rights, known by the address that requests come from.
type guest struct {
	address string
	may     string
	acls    []kmsg.CreateACLsRequestCreation
}

// operations are those that Kafka has ACLs of, by kind of resource.
var operations = map[authz.Kind][]authz.Operation{
	authz.Topic:           {authz.Read, authz.Write, authz.Create, authz.Delete, authz.Alter, authz.Describe, authz.DescribeConfigs, authz.AlterConfigs},
	authz.Group:           {authz.Read, authz.Delete, authz.Describe, authz.DescribeConfigs, authz.AlterConfigs},
	authz.Cluster:         {authz.Create, authz.Alter, authz.Describe, authz.ClusterAction, authz.DescribeConfigs, authz.AlterConfigs, authz.IdempotentWrite},
	authz.TransactionalID: {authz.Write, authz.Describe, authz.TwoPhaseCommit},
	authz.DelegationToken: {authz.Describe},
	authz.User:            {authz.CreateTokens, authz.DescribeTokens},
}

func (g *guest) add(permission int8, o authz.Operation, k authz.Kind) {
	name := authz.Wildcard
	if k == authz.Cluster {
		name = authz.ClusterResource.Name
	}
	g.acls = append(g.acls, kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceType(k), ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: authz.Anonymous.String(), Host: g.address, Operation: kmsg.ACLOperation(o), PermissionType: kmsg.ACLPermissionType(permission),
	})
}

// everything allows a guest everything.
func (g *guest) everything() {
	for k := range operations {
		g.add(authz.Allow, authz.All, k)
	}
}

// guests are one with each right alone, one with all but that, and one with none.
func guests() []*guest {
	all := []*guest{{address: "127.0.1.1", may: "nothing"}, {address: "127.0.1.2", may: "everything"}}
	all[1].everything()
	for _, k := range slices.Sorted(maps.Keys(operations)) {
		for _, o := range operations[k] {
			with := &guest{address: fmt.Sprintf("127.0.2.%d", len(all)), may: fmt.Sprint("only ", o, " ", k)}
			without := &guest{address: fmt.Sprintf("127.0.3.%d", len(all)), may: fmt.Sprint("all but ", o, " ", k)}
			with.add(authz.Allow, o, k)
			without.everything()
			without.add(authz.Deny, o, k)
			all = append(all, with, without)
		}
	}
	return all
}

// server is a broker that answers guests.
type server struct {
	*cluster.Cluster
	world
}

// serve starts a broker whose ACLs are the guests'. Its own address may do everything: Kafka's
// broker asks its controller from there.
func serve(t *testing.T, of cluster.Flavor, all []*guest) *server {
	t.Helper()
	c := cluster.Start(t, 1, cluster.WithFlavor(of), cluster.NoVerify(), cluster.Set("authorizer.class.name", configdef.StandardAuthorizer),
		cluster.Set("allow.everyone.if.no.acl.found", "true"), cluster.Set("group.initial.rebalance.delay.ms", "0"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client := c.Client()
	admin := kadm.NewClient(client)
	made, err := admin.CreateTopic(ctx, 1, 1, nil, "t")
	if err == nil {
		err = admin.CommitAllOffsets(ctx, "g", kadm.OffsetsFromRecords(kgo.Record{Topic: "t"}))
	}
	if err != nil || made.Err != nil {
		t.Fatal(err, made.Err)
	}
	coordinated(ctx, t, client)
	r := kmsg.NewPtrCreateACLsRequest()
	self := &guest{address: "127.0.0.1"}
	self.everything()
	for _, g := range append([]*guest{self}, all...) {
		r.Creations = append(r.Creations, g.acls...)
	}
	answer, err := r.RequestWith(ctx, client)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range answer.Results {
		if one.ErrorCode != 0 {
			t.Fatal(kerr.ErrorForCode(one.ErrorCode), *one.ErrorMessage)
		}
	}
	return &server{c, world{topicID: made.ID}}
}

// coordinated waits until there are the topics of all coordinators. They are made when somebody
// needs them, and an answer may be about all topics.
func coordinated(ctx context.Context, t *testing.T, client *kgo.Client) {
	t.Helper()
	admin := kadm.NewClient(client)
	for {
		member := kmsg.NewPtrShareGroupHeartbeatRequest()
		member.GroupID, member.MemberID, member.SubscribedTopicNames = sharers, sharer, []string{"t"}
		_, err := member.RequestWith(ctx, client)
		if err == nil { // the next round asks again for what is not there yet
			_ = admin.FindTxnCoordinators(ctx, "x")
			_ = admin.FindGroupCoordinators(ctx, "g")
		}
		topics, wrong := admin.ListTopicsWithInternal(ctx)
		if err = errors.Join(err, wrong); err != nil {
			t.Fatal(err)
		}
		if topics.Has("__share_group_state") && topics.Has("__transaction_state") && topics.Has("__consumer_offsets") {
			return
		}
		<-time.After(250 * time.Millisecond)
	}
}

// denials are the errors of what is not allowed.
var denials = []*kerr.Error{
	kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.DelegationTokenAuthorizationFailed,
}

// told is what an answer says of rights: errors of them, rights themselves, and how much is told.
func told(v reflect.Value, path string) (all []string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return told(v.Elem(), path)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if !f.IsExported() || f.Type == reflect.TypeFor[kmsg.Tags]() {
				continue
			}
			all = append(all, told(v.Field(i), path+"."+f.Name)...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, told(v.Index(i), path)...)
		}
	case reflect.Int16:
		for _, d := range denials {
			if strings.HasSuffix(path, "ErrorCode") && int16(v.Int()) == d.Code {
				all = append(all, path+" "+d.Message)
			}
		}
	case reflect.Int32:
		if strings.HasSuffix(path, "AuthorizedOperations") {
			all = append(all, fmt.Sprint(path, " ", v.Int()))
		}
	case reflect.String:
		if s := v.String(); s == "t" || s == "g" {
			all = append(all, path+" "+s)
		}
	}
	return all
}

// summary joins what is told. The order of topics says nothing; and to a request that is refused as
// a whole Kafka may add what was asked for, with the same error or without one.
func summary(told []string) string {
	slices.Sort(told)
	if len(told) > 0 && strings.HasPrefix(told[0], ".ErrorCode ") {
		told = slices.DeleteFunc(told, func(one string) bool {
			return !strings.HasPrefix(one, ".ErrorCode ") && !strings.Contains(one, "AuthorizedOperations")
		})
	}
	return strings.Join(told, ", ")
}

// answers asks a server everything as a guest, in the newest version and in the newest that names
// topics.
func (s *server) answers(t *testing.T, g *guest) map[string]string {
	t.Helper()
	all := make(map[string]string)
	named := kversion.Stable()
	for key, version := range map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.Fetch: 12, kmsg.Metadata: 9, kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 9, kmsg.DeleteTopics: 5, kmsg.AddPartitionsToTxn: 3, kmsg.FindCoordinator: 3} {
		named.SetMaxKeyVersion(int16(key), version)
	}
	for form, versions := range map[string]*kversion.Versions{"": kversion.Stable(), " by names": named} {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(g.address)}}
		client, err := kgo.NewClient(kgo.SeedBrokers(s.Seeds()...), kgo.Dialer(d.DialContext), kgo.MaxVersions(versions), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range handler.APIs() {
			for _, q := range asks(&a) {
				w := s.world
				w.fresh = strings.ReplaceAll(g.address+form, " ", "-")
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				r, err := client.SeedBrokers()[0].Request(ctx, q.make(w))
				cancel()
				if err != nil {
					all[q.of+form] = err.Error()
					continue
				}
				all[q.of+form] = summary(told(reflect.ValueOf(r), ""))
			}
		}
		client.Close()
	}
	return all
}

// With the same ACLs every API allows, refuses and tells what it does in Kafka.
func TestBrokersAllowTheSame(t *testing.T) {
	all := guests()
	kafka, troupe := serve(t, cluster.Kafka{Jars: javatools.Jars(t)}, all), serve(t, cluster.Troupe{}, all)
	asked, different := 0, 0
	for _, g := range all {
		want, got := kafka.answers(t, g), troupe.answers(t, g)
		for _, q := range slices.Sorted(maps.Keys(want)) {
			asked++
			if got[q] != want[q] {
				different++
				t.Errorf("%s, who may do %s:\n  troupe %s\n  kafka  %s", q, g.may, got[q], want[q])
			}
		}
	}
	t.Logf("%d differences in %d answers", different, asked)
}
