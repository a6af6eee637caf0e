// Package acls creates, finds and deletes ACLs for all resource types, including user resources,
// which kadm does not support.
package acls

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/rulecheck"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// ACL allows or denies a principal an operation on a resource. In a filter, zero-valued fields
// match anything.
type ACL struct {
	Resource
	Pattern kmsg.ACLResourcePatternType
	Subject
	Operation kmsg.ACLOperation
}

// Resource identifies the resource to which an ACL applies.
type Resource struct {
	Kind kmsg.ACLResourceType
	Name string
}

// ClusterResource is the singleton cluster resource.
var ClusterResource = Resource{Kind: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster"}

// Resources returns a resource of the given type for each name.
func Resources(kind kmsg.ACLResourceType, names []string) (all []Resource) {
	for _, name := range names {
		all = append(all, Resource{Kind: kind, Name: name})
	}
	return all
}

// CheckNonEmpty rejects empty names, principals and hosts. They can result from an unset shell
// variable and would match everything in a filter.
func CheckNonEmpty(given ...[]string) error {
	for _, all := range given {
		if slices.Contains(all, "") {
			return cli.Usagef("a name, principal or host is empty: omit the flag to match all values")
		}
	}
	return nil
}

// Subject is the principal and host to which an ACL allows or denies access.
type Subject struct {
	Permission      kmsg.ACLPermissionType
	Principal, Host string
}

// Subjects returns every combination of principals and hosts. An empty list contributes one
// match-any value.
func Subjects(p kmsg.ACLPermissionType, principals, hosts []string) (all []Subject) {
	for _, principal := range orWildcard(principals) {
		for _, host := range orWildcard(hosts) {
			all = append(all, Subject{Permission: p, Principal: principal, Host: host})
		}
	}
	return all
}

// orWildcard returns values or, if it is empty, a single zero value, which matches anything.
func orWildcard[T any](values []T) []T {
	if len(values) == 0 {
		return make([]T, 1)
	}
	return values
}

// Set describes the Cartesian product of resources, subjects and operations.
type Set struct {
	Resources  []Resource
	Pattern    kmsg.ACLResourcePatternType
	Subjects   []Subject
	Operations []kmsg.ACLOperation
}

// ACLs expands the set into individual ACLs.
func (s Set) ACLs() (all []ACL) {
	for _, resource := range orWildcard(s.Resources) {
		for _, subject := range orWildcard(s.Subjects) {
			for _, o := range orWildcard(s.Operations) {
				all = append(all, ACL{Resource: resource, Pattern: s.Pattern, Subject: subject, Operation: o})
			}
		}
	}
	return all
}

// Result is the outcome of creating or deleting an ACL.
type Result struct {
	ACL
	Err error // nil on success
}

func (a ACL) creation() kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: a.Kind, ResourceName: a.Name, ResourcePatternType: a.Pattern,
		Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
	}
}

// CheckCanMatch returns an error with the correct spelling for the first ACL that cannot match.
func CheckCanMatch(all []ACL) error {
	for _, a := range all {
		if err := rulecheck.ACL(a.creation()); err != nil {
			return err
		}
	}
	return nil
}

// Create creates ACLs and returns their results in the same order.
func Create(ctx context.Context, r kmsg.Requestor, all []ACL) (results []Result, err error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range all {
		req.Creations = append(req.Creations, a.creation())
	}

	resp, err := req.RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(all) {
		return nil, cli.Failf("invalid CreateACLs response: sent %d ACLs, got %d results", len(all), len(resp.Results))
	}

	for i, item := range resp.Results {
		results = append(results, Result{ACL: all[i], Err: cli.ResponseError(item.ErrorCode, item.ErrorMessage)})
	}
	return results, nil
}

// nilIfEmpty converts an empty filter field to nil, which matches anything.
func nilIfEmpty(part string) *string {
	if part == "" {
		return nil
	}
	return &part
}

// Find returns the distinct ACLs that match any filter.
func Find(ctx context.Context, r kmsg.Requestor, filters []ACL) ([]ACL, error) {
	return find(ctx, r, filters, kmsg.Tags{})
}

// PlanDeletion returns the results that Delete would have. Unlike Find, it makes a Troupe broker
// catch up with the cluster first.
func PlanDeletion(ctx context.Context, r kmsg.Requestor, filters []ACL) (results []Result, err error) {
	var tags kmsg.Tags
	tags.Set(clusterinfo.RemovalTag, nil)

	found, err := find(ctx, r, filters, tags)
	for _, a := range found {
		results = append(results, Result{ACL: a})
	}
	return results, err
}

func find(ctx context.Context, r kmsg.Requestor, filters []ACL, tags kmsg.Tags) (found []ACL, err error) {
	matches := make([][]ACL, len(filters))
	err = cli.ForEach(ctx, cli.ConcurrentRequests, nil, filters, func(ctx context.Context, i int, f ACL) (err error) {
		matches[i], err = describe(ctx, r, f, tags)
		return err
	})
	if err != nil {
		return nil, err
	}

	seen := map[ACL]bool{}
	for _, a := range slices.Concat(matches...) {
		if !seen[a] {
			seen[a] = true
			found = append(found, a)
		}
	}
	return found, nil
}

// describe returns the ACLs that match f. DescribeACLs accepts only one filter.
func describe(ctx context.Context, r kmsg.Requestor, f ACL, tags kmsg.Tags) (found []ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.UnknownTags = tags
	req.ResourceType = cmp.Or(f.Kind, kmsg.ACLResourceTypeAny)
	req.ResourceName = nilIfEmpty(f.Name)
	req.ResourcePatternType = cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny)
	req.Principal = nilIfEmpty(f.Principal)
	req.Host = nilIfEmpty(f.Host)
	req.Operation = cmp.Or(f.Operation, kmsg.ACLOperationAny)
	req.PermissionType = cmp.Or(f.Permission, kmsg.ACLPermissionTypeAny)

	resp, err := req.RequestWith(ctx, r)
	if err == nil {
		err = cli.ResponseError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}

	for _, resource := range resp.Resources {
		for _, a := range resource.ACLs {
			found = append(found, ACL{
				Resource:  Resource{Kind: resource.ResourceType, Name: resource.ResourceName},
				Pattern:   resource.ResourcePatternType,
				Subject:   Subject{Permission: a.PermissionType, Principal: a.Principal, Host: a.Host},
				Operation: a.Operation,
			})
		}
	}
	return found, nil
}

// Delete deletes the ACLs that match any filter and returns one result per distinct ACL.
func Delete(ctx context.Context, r kmsg.Requestor, filters []ACL) (results []Result, err error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType:        cmp.Or(f.Kind, kmsg.ACLResourceTypeAny),
			ResourceName:        nilIfEmpty(f.Name),
			ResourcePatternType: cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny),
			Principal:           nilIfEmpty(f.Principal),
			Host:                nilIfEmpty(f.Host),
			Operation:           cmp.Or(f.Operation, kmsg.ACLOperationAny),
			PermissionType:      cmp.Or(f.Permission, kmsg.ACLPermissionTypeAny),
		})
	}

	resp, err := req.RequestWith(ctx, r)
	if err != nil {
		return nil, err
	}

	seen := map[ACL]bool{}
	for _, filterResult := range resp.Results {
		if err := cli.ResponseError(filterResult.ErrorCode, filterResult.ErrorMessage); err != nil {
			return nil, err
		}
		for _, a := range filterResult.MatchingACLs {
			item := ACL{
				Resource:  Resource{Kind: a.ResourceType, Name: a.ResourceName},
				Pattern:   a.ResourcePatternType,
				Subject:   Subject{Permission: a.PermissionType, Principal: a.Principal, Host: a.Host},
				Operation: a.Operation,
			}
			if !seen[item] {
				seen[item] = true
				results = append(results, Result{ACL: item, Err: cli.ResponseError(a.ErrorCode, a.ErrorMessage)})
			}
		}
	}
	return results, nil
}

// Unmatched returns the principals, hosts and resource names of the filters that no result has.
// It does not require every combination of them to match.
func Unmatched(filters []ACL, results []Result) (unmatched []string) {
	type part struct {
		name       string
		permission kmsg.ACLPermissionType // of a principal
		kind       kmsg.ACLResourceType   // of a resource
	}
	parts := func(a ACL) []part {
		return []part{{name: a.Principal, permission: a.Permission}, {name: a.Host}, {name: a.Name, kind: a.Kind}}
	}

	seen := map[part]bool{}
	for _, r := range results {
		for _, p := range parts(r.ACL) {
			seen[p] = true
		}
	}

	for _, f := range filters {
		for _, p := range parts(f) {
			if p.name != "" && !seen[p] {
				seen[p] = true
				unmatched = append(unmatched, p.name)
			}
		}
	}
	return unmatched
}
