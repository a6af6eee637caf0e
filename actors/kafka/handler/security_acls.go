package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// errNoAuthorizer is Kafka's error for ACL requests when authorization is disabled.
var errNoAuthorizer = protocol.Errorf(kerr.SecurityDisabled, "No Authorizer is configured.")

const (
	// aclTimeoutMS is the timeout for committing an ACL change, in milliseconds.
	aclTimeoutMS = 30_000
	// maxACLsPerRequest is the maximum number of ACLs that one request can create or delete, as in
	// Kafka.
	maxACLsPerRequest = 10_000
	// maxACLComparisons is the maximum number of comparisons between an ACL and a filter in one
	// request.
	maxACLComparisons = 200 * metadata.MaxACLs
)

var (
	errTooManyACLs = protocol.Errorf(kerr.PolicyViolation,
		"More than %d ACLs in one request: split it into several requests", maxACLsPerRequest)
	errFiltersTooBroad = protocol.Errorf(kerr.PolicyViolation,
		"The filters require more than %d ACL comparisons: specify principals in the filters, "+
			"or split the request", maxACLComparisons)
)

// authorizeACLAccess returns an error if the client lacks operation o on the cluster or
// authorization is disabled.
func (c *Call) authorizeACLAccess(o authz.Operation) *protocol.Error {
	if err := c.AuthorizeCluster(o); err != nil {
		return err
	}
	if _, open := c.Cluster.Authorizer().(authz.AllowAll); open {
		return errNoAuthorizer
	}
	return nil
}

// describeACLs returns the ACLs that match a filter, grouped by resource.
func describeACLs(c *Call) {
	request := c.Body.(*kmsg.DescribeACLsRequest)
	filter := authz.Filter{
		Kind:       int8(request.ResourceType),
		Pattern:    int8(request.ResourcePatternType),
		Name:       request.ResourceName,
		Principal:  request.Principal,
		Host:       request.Host,
		Operation:  int8(request.Operation),
		Permission: int8(request.PermissionType),
	}

	err := c.authorizeACLAccess(authz.Describe)
	if err == nil {
		err = filter.Check()
	}
	if err != nil || !clusterinfo.HasRemovalTag(&request.UnknownTags) {
		c.respondWithACLs(filter, err)
		return
	}

	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(aclTimeoutMS)
		defer cancel()
		c.respondWithACLs(filter, syncMetadata(ctx, c.Cluster))
	})
}

// respondWithACLs responds to DescribeACLs with the matching ACLs, or with err if it is not nil.
func (c *Call) respondWithACLs(filter authz.Filter, err *protocol.Error) {
	r := c.Body.ResponseKind().(*kmsg.DescribeACLsResponse)
	if err != nil {
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
		return
	}

	for _, a := range c.Cluster.Image().ACLs.Select(filter.Principal, filter.Matches) {
		if n := len(r.Resources); n == 0 || !isSameACLResource(r.Resources[n-1], a) {
			resource := kmsg.NewDescribeACLsResponseResource()
			resource.ResourceType = kmsg.ACLResourceType(a.Kind)
			resource.ResourcePatternType = kmsg.ACLResourcePatternType(a.Pattern)
			resource.ResourceName = a.Name
			r.Resources = append(r.Resources, resource)
		}

		resource := &r.Resources[len(r.Resources)-1]
		resource.ACLs = append(resource.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal:      a.Principal,
			Host:           a.Host,
			Operation:      kmsg.ACLOperation(a.Operation),
			PermissionType: kmsg.ACLPermissionType(a.Permission),
		})
	}

	c.Respond(r)
}

// isSameACLResource reports whether a has the resource type, pattern type and name of r.
func isSameACLResource(r kmsg.DescribeACLsResponseResource, a metadata.ACL) bool {
	return int8(r.ResourceType) == a.Kind && int8(r.ResourcePatternType) == a.Pattern && r.ResourceName == a.Name
}

// createACLs commits the valid ACLs of a request atomically, and returns an error for each invalid
// ACL.
func createACLs(c *Call) {
	request := c.Body.(*kmsg.CreateACLsRequest)
	r := request.ResponseKind().(*kmsg.CreateACLsResponse)
	r.Results = make([]kmsg.CreateACLsResponseResult, len(request.Creations))

	var acls []metadata.ACL
	requestErr := c.checkACLChange(len(request.Creations))
	for i, n := range request.Creations {
		a := metadata.ACL{
			Kind: int8(n.ResourceType), Pattern: int8(n.ResourcePatternType), Name: n.ResourceName,
			Principal: n.Principal, Host: n.Host, Operation: int8(n.Operation), Permission: int8(n.PermissionType),
		}

		err := requestErr
		if err == nil {
			err = authz.CheckACL(a)
		}
		if err == nil {
			acls = append(acls, a)
			continue
		}
		r.Results[i].ErrorCode = err.Kafka.Code
		r.Results[i].ErrorMessage = protocol.Detail(err)
	}

	if len(acls) == 0 {
		c.Respond(r)
		return
	}

	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(aclTimeoutMS)
		defer cancel()

		err := submitCommand(ctx, c.Cluster, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: acls}})
		for i := range r.Results {
			if err != nil && r.Results[i].ErrorCode == 0 {
				r.Results[i].ErrorCode = protocol.Code(err)
				r.Results[i].ErrorMessage = protocol.Detail(err)
			}
		}

		c.Respond(r)
	})
}

// checkACLChange checks the permission and size limit for a request with n ACL creations or
// deletion filters.
func (c *Call) checkACLChange(n int) *protocol.Error {
	if err := c.authorizeACLAccess(authz.Alter); err != nil {
		return err
	}
	if n > maxACLsPerRequest {
		return errTooManyACLs
	}
	return nil
}

// deleteACLs deletes the ACLs that match the filters and lists them in the response.
func deleteACLs(c *Call) {
	request := c.Body.(*kmsg.DeleteACLsRequest)
	r := request.ResponseKind().(*kmsg.DeleteACLsResponse)
	r.Results = make([]kmsg.DeleteACLsResponseResult, len(request.Filters))
	if err := c.checkACLChange(len(request.Filters)); err != nil {
		failAllACLFilters(r, err)
		c.Respond(r)
		return
	}

	c.Go(func() {
		if err := c.deleteMatchingACLs(request, r); err != nil {
			failAllACLFilters(r, err)
		}
		c.Respond(r)
	})
}

// failAllACLFilters replaces the result of every filter with err.
func failAllACLFilters(r *kmsg.DeleteACLsResponse, err error) {
	for i := range r.Results {
		r.Results[i] = kmsg.NewDeleteACLsResponseResult()
		r.Results[i].ErrorCode = protocol.Code(err)
		r.Results[i].ErrorMessage = protocol.Detail(err)
	}
}

// deleteMatchingACLs deletes the matching ACLs and adds them to r. It syncs the metadata first, so
// that it finds ACLs just created through another node.
func (c *Call) deleteMatchingACLs(request *kmsg.DeleteACLsRequest, r *kmsg.DeleteACLsResponse) error {
	ctx, cancel := c.contextWithTimeout(aclTimeoutMS)
	defer cancel()
	if err := syncMetadata(ctx, c.Cluster); err != nil {
		return err
	}

	all := deletionCandidates(c.Cluster.Image().ACLs, request.Filters)
	toDelete := make(map[metadata.ACL]bool)
	found := 0
	index := authz.NewIndex(all)
	compared := 0
	for i, f := range request.Filters {
		filter := deletionFilter(f)
		if err := filter.Check(); err != nil {
			r.Results[i].ErrorCode = err.Kafka.Code
			r.Results[i].ErrorMessage = protocol.Detail(err)
			continue
		}

		candidates := index.Candidates(filter)
		compared += len(candidates)
		if compared > maxACLComparisons {
			return errFiltersTooBroad
		}

		for _, a := range filter.Select(candidates) {
			toDelete[a] = true
			found++
			r.Results[i].MatchingACLs = append(r.Results[i].MatchingACLs, deletedACL(a))
		}
		if found > maxACLsPerRequest {
			return errTooManyACLs
		}
	}

	if len(toDelete) == 0 {
		return nil
	}
	return submitCommand(ctx, c.Cluster, metadata.Command{DeleteACLs: &metadata.DeleteACLs{
		ACLs: slices.DeleteFunc(all, func(a metadata.ACL) bool { return !toDelete[a] }),
	}})
}

func deletionFilter(f kmsg.DeleteACLsRequestFilter) authz.Filter {
	return authz.Filter{
		Kind: int8(f.ResourceType), Pattern: int8(f.ResourcePatternType), Name: f.ResourceName,
		Principal: f.Principal, Host: f.Host, Operation: int8(f.Operation), Permission: int8(f.PermissionType),
	}
}

// deletionCandidates returns a sorted superset of the ACLs that match the filters. Tools such as
// Terraform send one filter per request, for which sorting and indexing all ACLs does not pay off.
func deletionCandidates(acls *metadata.ACLs, filters []kmsg.DeleteACLsRequestFilter) []metadata.ACL {
	if len(filters) != 1 {
		return acls.All()
	}
	filter := deletionFilter(filters[0])
	return acls.Select(filter.Principal, filter.Matches)
}

func deletedACL(a metadata.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	out := kmsg.NewDeleteACLsResponseResultMatchingACL()
	out.ResourceType = kmsg.ACLResourceType(a.Kind)
	out.ResourcePatternType = kmsg.ACLResourcePatternType(a.Pattern)
	out.ResourceName = a.Name
	out.Principal = a.Principal
	out.Host = a.Host
	out.Operation = kmsg.ACLOperation(a.Operation)
	out.PermissionType = kmsg.ACLPermissionType(a.Permission)
	return out
}
