package handler

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// deleteWithMaxFilters runs DeleteACLs with the maximum numbers of filters and ACLs. It returns the
// last filter's error code and the number of deleted ACLs.
func deleteWithMaxFilters(
	t *testing.T, narrow func(f *kmsg.DeleteACLsRequestFilter, acl metadata.ACL),
) (code int16, deleted int) {
	t.Helper()
	c, acls := newACLCluster(t), make([]metadata.ACL, metadata.MaxACLs)
	for n := range acls {
		acls[n] = metadata.ACL{
			Kind:       2,
			Pattern:    3,
			Name:       fmt.Sprint("t", n),
			Principal:  fmt.Sprint("User:", n),
			Host:       fmt.Sprintf("10.0.%d.%d", n/256, n%256),
			Operation:  3,
			Permission: 3,
		}
	}
	if err := submitCommand(t.Context(), c,
		metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: acls}}); err != nil {
		t.Fatal(err)
	}
	r := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range acls[:maxACLsPerRequest] {
		f := kmsg.DeleteACLsRequestFilter{
			ResourceType:        kmsg.ACLResourceTypeAny,
			ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation:           kmsg.ACLOperationAny,
			PermissionType:      kmsg.ACLPermissionTypeAny,
		}
		narrow(&f, a)
		r.Filters = append(r.Filters, f)
	}
	got := callHandler[*kmsg.DeleteACLsResponse](t, c, deleteACLs, r).Results
	return got[len(got)-1].ErrorCode, len(acls) - c.Image().ACLs.Count
}

// Matching every filter against every ACL would take half a billion comparisons.
func TestDeleteACLsRejectsBroadFilters(t *testing.T) {
	longtest.Require(t)
	code, deleted := deleteWithMaxFilters(t, func(f *kmsg.DeleteACLsRequestFilter, acl metadata.ACL) {
		f.ResourcePatternType, f.ResourceName = kmsg.ACLResourcePatternTypeMatch, &acl.Name
	})
	if code != kerr.PolicyViolation.Code || deleted > 0 {
		t.Errorf("got %v and %d deleted ACLs, want POLICY_VIOLATION and 0", kerr.ErrorForCode(code), deleted)
	}
}

func TestDeleteACLsAcceptsIndexedFilters(t *testing.T) {
	longtest.Require(t)
	for field, narrow := range map[string]func(*kmsg.DeleteACLsRequestFilter, metadata.ACL){
		"resource":  func(f *kmsg.DeleteACLsRequestFilter, acl metadata.ACL) { f.ResourceName = &acl.Name },
		"principal": func(f *kmsg.DeleteACLsRequestFilter, acl metadata.ACL) { f.Principal = &acl.Principal },
		"host":      func(f *kmsg.DeleteACLsRequestFilter, acl metadata.ACL) { f.Host = &acl.Host },
	} {
		if code, deleted := deleteWithMaxFilters(t, narrow); code != 0 || deleted != maxACLsPerRequest {
			t.Errorf("filter by %s: got error %v and %d deleted ACLs, want one deletion per filter",
				field, kerr.ErrorForCode(code), deleted)
		}
	}
}
