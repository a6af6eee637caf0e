package handler

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// aclCluster is a fake cluster that enforces its stored ACLs. Resources without ACLs are open to
// all clients.
type aclCluster struct {
	*fakeCluster
	rules *authz.RulesCache
}

func (c aclCluster) Authorizer() authz.Authorizer { return c.rules.RulesFor(c.Image().ACLs) }

func newACLCluster(t *testing.T) aclCluster {
	t.Helper()
	g := aclCluster{
		&fakeCluster{machine: metadata.NewMachine()}, authz.NewRulesCache(authz.Settings{AllowEveryone: true}),
	}
	form := metadata.Command{
		FormCluster: &metadata.FormCluster{
			ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1}, Levels: metadata.LatestLevels(),
		},
	}
	if r, err := g.Submit(context.Background(), form); err != nil || r.Err != nil {
		t.Fatal(r, err)
	}
	return g
}

// createACLsRequest returns a request that grants User:p Read on each topic. A name such as "team*"
// creates a prefixed ACL.
func createACLsRequest(names ...string) *kmsg.CreateACLsRequest {
	r := kmsg.NewPtrCreateACLsRequest()
	r.Version = 3
	for _, name := range names {
		n := kmsg.NewCreateACLsRequestCreation()
		n.ResourceType, n.ResourceName, n.Principal, n.Host = kmsg.ACLResourceTypeTopic, name, "User:p", "*"
		n.Operation, n.PermissionType = kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
		if before, ok := strings.CutSuffix(name, "*"); ok && before != "" {
			n.ResourceName, n.ResourcePatternType = before, kmsg.ACLResourcePatternTypePrefixed
		}
		r.Creations = append(r.Creations, n)
	}
	return r
}

// describeTopicACLs returns the matching topic resources as space-separated name:count pairs, or
// the error name.
func describeTopicACLs(t *testing.T, c Cluster, pattern kmsg.ACLResourcePatternType, name *string) string {
	t.Helper()
	r := kmsg.NewPtrDescribeACLsRequest()
	r.Version, r.ResourceType, r.ResourcePatternType, r.ResourceName = 3, kmsg.ACLResourceTypeTopic, pattern, name
	r.Operation, r.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	got := callHandler[*kmsg.DescribeACLsResponse](t, c, describeACLs, r)
	if got.ErrorCode != 0 {
		return kerr.TypedErrorForCode(got.ErrorCode).Message
	}
	var names []string
	for _, resource := range got.Resources {
		names = append(names, fmt.Sprintf("%s:%d", resource.ResourceName, len(resource.ACLs)))
	}
	return strings.Join(names, " ")
}

func TestACLsAreCreatedDescribedAndDeleted(t *testing.T) {
	c := newACLCluster(t)
	other := createACLsRequest("orders")
	other.Creations[0].Principal = "User:q"
	for _, r := range []*kmsg.CreateACLsRequest{createACLsRequest("orders", "*", "or*", "x"), other} {
		for _, result := range callHandler[*kmsg.CreateACLsResponse](t, c, createACLs, r).Results {
			if result.ErrorCode != 0 {
				t.Errorf("%+v", result)
			}
		}
	}
	for _, want := range []struct {
		pattern kmsg.ACLResourcePatternType
		name    *string
		names   string
	}{
		{kmsg.ACLResourcePatternTypeAny, nil, "*:1 or:1 orders:2 x:1"},
		{kmsg.ACLResourcePatternTypeMatch, kmsg.StringPtr("orders"), "*:1 or:1 orders:2"},
		{kmsg.ACLResourcePatternTypeLiteral, kmsg.StringPtr("orders"), "orders:2"},
		{kmsg.ACLResourcePatternTypeLiteral, nil, "*:1 orders:2 x:1"},
		{kmsg.ACLResourcePatternTypePrefixed, kmsg.StringPtr("or"), "or:1"},
		{kmsg.ACLResourcePatternTypePrefixed, kmsg.StringPtr("orders"), ""},
		{kmsg.ACLResourcePatternTypeUnknown, nil, "INVALID_REQUEST"},
	} {
		if got := describeTopicACLs(t, c, want.pattern, want.name); got != want.names {
			t.Errorf("%v %v: %q, want %q", want.pattern, want.name, got, want.names)
		}
	}
	r := kmsg.NewPtrDeleteACLsRequest()
	r.Version = 3
	for _, pattern := range []kmsg.ACLResourcePatternType{
		kmsg.ACLResourcePatternTypeMatch, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypeUnknown,
	} {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType, f.ResourceName =
			kmsg.ACLResourceTypeTopic, pattern, kmsg.StringPtr("orders")
		f.Operation, f.PermissionType, f.Principal =
			kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, kmsg.StringPtr("User:p")
		r.Filters = append(r.Filters, f)
	}
	got := callHandler[*kmsg.DeleteACLsResponse](t, c, deleteACLs, r).Results
	if len(got[0].MatchingACLs) != 3 || len(got[1].MatchingACLs) != 1 ||
		got[1].MatchingACLs[0].ResourceName != "orders" || got[2].ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("%+v", got)
	}
	if left := describeTopicACLs(t, c, kmsg.ACLResourcePatternTypeAny, nil); left != "orders:1 x:1" {
		t.Errorf("unexpected ACLs after deletion: %q", left)
	}
}

// An invalid ACL does not prevent creation of the valid ACLs in the same request.
func TestACLsAreChecked(t *testing.T) {
	c := newACLCluster(t)
	r := createACLsRequest("good", "", "kind", "cluster", "pattern", "operation", "permission", "host",
		"principal", "network")
	r.Creations[2].ResourceType = 8
	r.Creations[3].ResourceType = kmsg.ACLResourceTypeCluster
	r.Creations[4].ResourcePatternType = kmsg.ACLResourcePatternTypeMatch
	r.Creations[5].Operation = kmsg.ACLOperationAny
	r.Creations[6].PermissionType = kmsg.ACLPermissionTypeAny
	r.Creations[7].Host = ""
	r.Creations[8].Principal = "alice"
	r.Creations[9].Host = "10.0.0.0/33"
	for i, result := range callHandler[*kmsg.CreateACLsResponse](t, c, createACLs, r).Results {
		if want := map[bool]int16{true: 0, false: kerr.InvalidRequest.Code}[i == 0]; result.ErrorCode != want ||
			(result.ErrorMessage == nil) != (i == 0) {
			t.Errorf("%d: %+v", i, result)
		}
	}
	if got := describeTopicACLs(t, c, kmsg.ACLResourcePatternTypeAny, nil); got != "good:1" {
		t.Errorf("%q", got)
	}
}

func TestACLRequestsRejectedWithoutAuthorizer(t *testing.T) {
	c, want := newFakeCluster(t, 3), kerr.SecurityDisabled
	if got := callHandler[*kmsg.CreateACLsResponse](t, c, createACLs,
		createACLsRequest("a")).Results[0]; got.ErrorCode != want.Code || got.ErrorMessage == nil {
		t.Errorf("created: %+v, want %s", got, want.Message)
	}
	r := kmsg.NewPtrDeleteACLsRequest()
	r.Filters = make([]kmsg.DeleteACLsRequestFilter, 1)
	if got := callHandler[*kmsg.DeleteACLsResponse](t, c, deleteACLs, r).Results[0]; got.ErrorCode != want.Code ||
		got.ErrorMessage == nil {
		t.Errorf("deleted: %+v, want %s", got, want.Message)
	}
	if got := describeTopicACLs(t, newFakeCluster(t, 3), kmsg.ACLResourcePatternTypeAny,
		nil); got != "SECURITY_DISABLED" {
		t.Error(got)
	}
}
