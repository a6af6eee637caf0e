package handler

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// deletedOfMost has the most filters that a request may have held against the most ACLs that there
// may be, and returns the code of the last filter and how many ACLs went.
func deletedOfMost(t *testing.T, narrow func(f *kmsg.DeleteACLsRequestFilter, by metadata.ACL)) (code int16, gone int) {
	t.Helper()
	c, acls := newGuarding(t, metadata.Newest()), make([]metadata.ACL, metadata.MaxACLs)
	for n := range acls {
		acls[n] = metadata.ACL{Kind: 2, Pattern: 3, Name: fmt.Sprint("t", n), Principal: fmt.Sprint("User:", n), Host: fmt.Sprintf("10.0.%d.%d", n/256, n%256), Operation: 3, Permission: 3}
	}
	if err := submit(t.Context(), c, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: acls}}); err != nil {
		t.Fatal(err)
	}
	r := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range acls[:mostACLsAtOnce] {
		f := kmsg.DeleteACLsRequestFilter{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}
		narrow(&f, a)
		r.Filters = append(r.Filters, f)
	}
	got := answer[*kmsg.DeleteACLsResponse](t, c, deleteACLs, r).Results
	return got[len(got)-1].ErrorCode, len(acls) - c.Image().ACLs.Count
}

// Each of them against each ACL would be half a billion comparisons.
func TestFiltersThatNarrowNothingAreBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: evaluates many filters")
	}
	code, gone := deletedOfMost(t, func(f *kmsg.DeleteACLsRequestFilter, by metadata.ACL) {
		f.ResourcePatternType, f.ResourceName = kmsg.ACLResourcePatternTypeMatch, &by.Name
	})
	if code != kerr.PolicyViolation.Code || gone > 0 {
		t.Errorf("%v; %d ACLs went", kerr.ErrorForCode(code), gone)
	}
}

func TestFiltersThatNameSomethingStayWithinTheBound(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: evaluates many filters")
	}
	for what, narrow := range map[string]func(*kmsg.DeleteACLsRequestFilter, metadata.ACL){
		"resource":  func(f *kmsg.DeleteACLsRequestFilter, by metadata.ACL) { f.ResourceName = &by.Name },
		"principal": func(f *kmsg.DeleteACLsRequestFilter, by metadata.ACL) { f.Principal = &by.Principal },
		"host":      func(f *kmsg.DeleteACLsRequestFilter, by metadata.ACL) { f.Host = &by.Host },
	} {
		if code, gone := deletedOfMost(t, narrow); code != 0 || gone != mostACLsAtOnce {
			t.Errorf("by %s: %v; %d ACLs went", what, kerr.ErrorForCode(code), gone)
		}
	}
}
