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

// aclClient is a source IP address and the ACLs that apply to it.
type aclClient struct {
	address     string
	description string
	acls        []kmsg.CreateACLsRequestCreation
}

// operations lists Kafka's ACL operations by resource type.
var operations = map[authz.Kind][]authz.Operation{
	authz.Topic: {authz.Read, authz.Write, authz.Create, authz.Delete, authz.Alter, authz.Describe,
		authz.DescribeConfigs, authz.AlterConfigs},
	authz.Group: {authz.Read, authz.Delete, authz.Describe, authz.DescribeConfigs, authz.AlterConfigs},
	authz.Cluster: {authz.Create, authz.Alter, authz.Describe, authz.ClusterAction, authz.DescribeConfigs,
		authz.AlterConfigs, authz.IdempotentWrite},
	authz.TransactionalID: {authz.Write, authz.Describe, authz.TwoPhaseCommit},
	authz.DelegationToken: {authz.Describe},
	authz.User:            {authz.CreateTokens, authz.DescribeTokens},
}

func (c *aclClient) addACL(permission int8, o authz.Operation, k authz.Kind) {
	name := authz.Wildcard
	if k == authz.Cluster {
		name = authz.ClusterResource.Name
	}
	c.acls = append(c.acls, kmsg.CreateACLsRequestCreation{
		ResourceType:        kmsg.ACLResourceType(k),
		ResourceName:        name,
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal:           authz.Anonymous.String(),
		Host:                c.address,
		Operation:           kmsg.ACLOperation(o),
		PermissionType:      kmsg.ACLPermissionType(permission),
	})
}

// allowAll grants all operations on all resources.
func (c *aclClient) allowAll() {
	for k := range operations {
		c.addACL(authz.Allow, authz.All, k)
	}
}

// aclClients returns clients with no permissions, all permissions, each permission alone, and all
// permissions except each one.
func aclClients() []*aclClient {
	all := []*aclClient{
		{address: "127.0.1.1", description: "nothing"}, {address: "127.0.1.2", description: "everything"},
	}
	all[1].allowAll()
	for _, k := range slices.Sorted(maps.Keys(operations)) {
		for _, o := range operations[k] {
			with := &aclClient{
				address:     fmt.Sprintf("127.0.2.%d", len(all)),
				description: fmt.Sprint("only ", o, " ", k),
			}
			without := &aclClient{
				address:     fmt.Sprintf("127.0.3.%d", len(all)),
				description: fmt.Sprint("all but ", o, " ", k),
			}
			with.addACL(authz.Allow, o, k)
			without.allowAll()
			without.addACL(authz.Deny, o, k)
			all = append(all, with, without)
		}
	}
	return all
}

// server is a Troupe or Kafka broker under comparison.
type server struct {
	*cluster.Cluster
	testResources
}

// startServer starts a broker with the clients' ACLs. It grants full access to 127.0.0.1, from
// which Kafka's broker contacts its controller.
func startServer(t *testing.T, flavor cluster.Flavor, all []*aclClient) *server {
	t.Helper()
	c := cluster.Start(t, 1, cluster.WithFlavor(flavor), cluster.NoVerify(),
		cluster.Set("authorizer.class.name", configdef.StandardAuthorizer),
		cluster.Set("allow.everyone.if.no.acl.found", "true"), cluster.Set("group.initial.rebalance.delay.ms", "0"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client := c.Client()
	admin := kadm.NewClient(client)
	created, err := admin.CreateTopic(ctx, 1, 1, nil, "t")
	if err == nil {
		err = admin.CommitAllOffsets(ctx, "g", kadm.OffsetsFromRecords(kgo.Record{Topic: "t"}))
	}
	if err != nil || created.Err != nil {
		t.Fatal(err, created.Err)
	}
	waitInternalTopics(ctx, t, client)
	r := kmsg.NewPtrCreateACLsRequest()
	self := &aclClient{address: "127.0.0.1"}
	self.allowAll()
	for _, g := range append([]*aclClient{self}, all...) {
		r.Creations = append(r.Creations, g.acls...)
	}
	resp, err := r.RequestWith(ctx, client)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range resp.Results {
		if one.ErrorCode != 0 {
			t.Fatal(kerr.ErrorForCode(one.ErrorCode), *one.ErrorMessage)
		}
	}
	return &server{c, testResources{topicID: created.ID}}
}

// waitInternalTopics triggers and awaits the creation of all coordinator topics. They are created
// lazily and would otherwise change the responses that list topics.
func waitInternalTopics(ctx context.Context, t *testing.T, client *kgo.Client) {
	t.Helper()
	admin := kadm.NewClient(client)
	for {
		member := kmsg.NewPtrShareGroupHeartbeatRequest()
		member.GroupID, member.MemberID, member.SubscribedTopicNames = shareGroupID, shareMemberID, []string{"t"}
		_, err := member.RequestWith(ctx, client)
		if err == nil { // Failures are retried in the next iteration.
			_ = admin.FindTxnCoordinators(ctx, "x")
			_ = admin.FindGroupCoordinators(ctx, "g")
		}
		topics, listErr := admin.ListTopicsWithInternal(ctx)
		if err = errors.Join(err, listErr); err != nil {
			t.Fatal(err)
		}
		if topics.Has("__share_group_state") && topics.Has("__transaction_state") && topics.Has("__consumer_offsets") {
			return
		}
		time.Sleep(250 * time.Millisecond) //nolint:forbidigo // retry backoff
	}
}

// denials lists the authorization errors.
var denials = []*kerr.Error{
	kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.TransactionalIDAuthorizationFailed, kerr.DelegationTokenAuthorizationFailed,
}

// authorizationFields extracts a response's authorization errors, authorized operations and
// disclosed resource names.
func authorizationFields(v reflect.Value, path string) (all []string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return authorizationFields(v.Elem(), path)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if !f.IsExported() || f.Type == reflect.TypeFor[kmsg.Tags]() {
				continue
			}
			all = append(all, authorizationFields(v.Field(i), path+"."+f.Name)...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, authorizationFields(v.Index(i), path)...)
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

// summarizeFields sorts and joins fields. After a top-level error it ignores per-resource entries,
// which Kafka may include with or without the error.
func summarizeFields(fields []string) string {
	slices.Sort(fields)
	if len(fields) > 0 && strings.HasPrefix(fields[0], ".ErrorCode ") {
		fields = slices.DeleteFunc(fields, func(one string) bool {
			return !strings.HasPrefix(one, ".ErrorCode ") && !strings.Contains(one, "AuthorizedOperations")
		})
	}
	return strings.Join(fields, ", ")
}

// collectResponses calls every API as g, using both the latest version and the latest version with
// topic names.
func (s *server) collectResponses(t *testing.T, g *aclClient) map[string]string {
	t.Helper()
	all := make(map[string]string)
	named := kversion.Stable()
	for key, version := range map[kmsg.Key]int16{
		kmsg.Produce:            12,
		kmsg.Fetch:              12,
		kmsg.Metadata:           9,
		kmsg.OffsetCommit:       9,
		kmsg.OffsetFetch:        9,
		kmsg.DeleteTopics:       5,
		kmsg.AddPartitionsToTxn: 3,
		kmsg.FindCoordinator:    3,
	} {
		named.SetMaxKeyVersion(int16(key), version)
	}
	for form, versions := range map[string]*kversion.Versions{"": kversion.Stable(), " by names": named} {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(g.address)}}
		client, err := kgo.NewClient(kgo.SeedBrokers(s.Seeds()...), kgo.Dialer(d.DialContext),
			kgo.MaxVersions(versions), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range handler.APIs() {
			for _, q := range requestCases(&a) {
				w := s.testResources
				w.unusedTopic = strings.ReplaceAll(g.address+form, " ", "-")
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				r, err := client.SeedBrokers()[0].Request(ctx, q.build(w))
				cancel()
				if err != nil {
					all[q.name+form] = err.Error()
					continue
				}
				all[q.name+form] = summarizeFields(authorizationFields(reflect.ValueOf(r), ""))
			}
		}
		client.Close()
	}
	return all
}

// Given the same ACLs, every API allows, denies and discloses the same as in Kafka.
func TestAPIAuthorizationMatchesKafka(t *testing.T) {
	all := aclClients()
	kafka, troupe := startServer(t, cluster.Kafka{Jars: javatools.Jars(t)}, all), startServer(t, cluster.Troupe{}, all)
	total, different := 0, 0
	for _, g := range all {
		want, got := kafka.collectResponses(t, g), troupe.collectResponses(t, g)
		for _, q := range slices.Sorted(maps.Keys(want)) {
			total++
			if got[q] != want[q] {
				different++
				t.Errorf("%s with permissions %s:\n  troupe %s\n  kafka  %s", q, g.description, got[q], want[q])
			}
		}
	}
	t.Logf("%d differences in %d responses", different, total)
}
