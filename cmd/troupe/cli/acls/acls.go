// Package acls makes, finds and deletes ACLs of every kind of resource: kadm knows none about
// users.
//
//   - An ACL says who may, or may not, do what to what.
//   - A Set is many at once: every combination of its parts.
package acls

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// ACL is one rule. In a filter any part may be missing, and is then of no matter.
type ACL struct {
	Resource
	Pattern kmsg.ACLResourcePatternType
	Who
	Operation kmsg.ACLOperation
}

// Resource is what a rule is about.
type Resource struct {
	Kind kmsg.ACLResourceType
	Name string
}

// TheCluster is the cluster itself.
var TheCluster = Resource{kmsg.ACLResourceTypeCluster, "kafka-cluster"}

// Resources are those of a kind by their names.
func Resources(kind kmsg.ACLResourceType, names []string) (all []Resource) {
	for _, name := range names {
		all = append(all, Resource{kind, name})
	}
	return all
}

// Said refuses names, principals and hosts that were given and are empty, as by a variable that a
// script did not set: in a filter that would mean all of them.
func Said(given ...[]string) error {
	for _, all := range given {
		if slices.Contains(all, "") {
			return cli.Usagef("a name, a principal or a host is empty: leave the flag out to mean all")
		}
	}
	return nil
}

// Who is whom a rule allows something, or denies it.
type Who struct {
	Permission      kmsg.ACLPermissionType
	Principal, Host string
}

// People are principals from hosts. Where there are none of either, it does not matter who, or from
// where.
func People(p kmsg.ACLPermissionType, principals, hosts []string) (all []Who) {
	for _, principal := range orAny(principals) {
		for _, host := range orAny(hosts) {
			all = append(all, Who{p, principal, host})
		}
	}
	return all
}

// orAny are some, or one that may be any.
func orAny[T any](some []T) []T {
	if len(some) == 0 {
		return make([]T, 1)
	}
	return some
}

// Set is every combination of its parts.
type Set struct {
	On         []Resource
	Pattern    kmsg.ACLResourcePatternType
	Who        []Who
	Operations []kmsg.ACLOperation
}

// ACLs are those of the set, one by one.
func (s Set) ACLs() (all []ACL) {
	for _, on := range orAny(s.On) {
		for _, who := range orAny(s.Who) {
			for _, o := range orAny(s.Operations) {
				all = append(all, ACL{on, s.Pattern, who, o})
			}
		}
	}
	return all
}

// Result is what became of an ACL that was to be made or deleted.
type Result struct {
	ACL
	Err error // nil: it was
}

// Create makes ACLs.
func Create(ctx context.Context, r kmsg.Requestor, all []ACL) (done []Result, err error) {
	q := kmsg.NewPtrCreateACLsRequest()
	for _, a := range all {
		q.Creations = append(q.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: a.Kind, ResourceName: a.Name, ResourcePatternType: a.Pattern,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
		})
	}
	answer, err := q.RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	if len(answer.Results) != len(all) {
		return nil, cli.Failf("of %d ACLs the cluster answers about %d", len(all), len(answer.Results))
	}
	for i, one := range answer.Results {
		done = append(done, Result{all[i], cli.ResponseError(one.ErrorCode, one.ErrorMessage)})
	}
	return done, nil
}

// given is a part of a filter; nil if it does not matter.
func given(part string) *string {
	if part == "" {
		return nil
	}
	return &part
}

// Find returns the ACLs that any of some filters describes, each once.
func Find(ctx context.Context, r kmsg.Requestor, filters []ACL) (found []ACL, err error) {
	for _, f := range filters {
		q := kmsg.NewPtrDescribeACLsRequest()
		q.ResourceType, q.ResourceName = cmp.Or(f.Kind, kmsg.ACLResourceTypeAny), given(f.Name)
		q.ResourcePatternType = cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny)
		q.Principal, q.Host = given(f.Principal), given(f.Host)
		q.Operation, q.PermissionType = cmp.Or(f.Operation, kmsg.ACLOperationAny), cmp.Or(f.Permission, kmsg.ACLPermissionTypeAny)
		answer, err := q.RequestWith(ctx, r)
		if err == nil {
			err = cli.ResponseError(answer.ErrorCode, answer.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, on := range answer.Resources {
			for _, a := range on.ACLs {
				one := ACL{Resource{on.ResourceType, on.ResourceName}, on.ResourcePatternType, Who{a.PermissionType, a.Principal, a.Host}, a.Operation}
				if !slices.Contains(found, one) {
					found = append(found, one)
				}
			}
		}
	}
	return found, nil
}

// Delete deletes the ACLs that any of some filters describes, and returns each of them once.
func Delete(ctx context.Context, r kmsg.Requestor, filters []ACL) (done []Result, err error) {
	q := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		q.Filters = append(q.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: cmp.Or(f.Kind, kmsg.ACLResourceTypeAny), ResourceName: given(f.Name),
			ResourcePatternType: cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny), Principal: given(f.Principal), Host: given(f.Host),
			Operation: cmp.Or(f.Operation, kmsg.ACLOperationAny), PermissionType: cmp.Or(f.Permission, kmsg.ACLPermissionTypeAny),
		})
	}
	answer, err := q.RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, of := range answer.Results {
		if err := cli.ResponseError(of.ErrorCode, of.ErrorMessage); err != nil {
			return nil, err
		}
		for _, a := range of.MatchingACLs {
			one := ACL{Resource{a.ResourceType, a.ResourceName}, a.ResourcePatternType, Who{a.PermissionType, a.Principal, a.Host}, a.Operation}
			if !slices.ContainsFunc(done, func(d Result) bool { return d.ACL == one }) {
				done = append(done, Result{one, cli.ResponseError(a.ErrorCode, a.ErrorMessage)})
			}
		}
	}
	return done, nil
}
