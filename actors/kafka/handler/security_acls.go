package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// errNoAuthorizer is what Kafka answers to everything about ACLs where no authorizer is configured.
var errNoAuthorizer = protocol.Errorf(kerr.SecurityDisabled, "No Authorizer is configured.")

const (
	// aclTimeoutMS bounds how long a change of ACLs waits for the metadata.
	aclTimeoutMS = 30_000
	// mostACLsAtOnce is the most ACLs that one request creates or deletes, as in Kafka.
	mostACLsAtOnce = 10_000
	// mostACLsCompared bounds how often one request has an ACL held against a filter.
	mostACLsCompared = 200 * metadata.MaxACLs
)

var (
	errTooManyACLs  = protocol.Errorf(kerr.PolicyViolation, "More than %d ACLs in one request: make it in parts", mostACLsAtOnce)
	errFiltersVague = protocol.Errorf(kerr.PolicyViolation, "The filters would be compared with ACLs more than %d times: name principals in them, or make the request in parts", mostACLsCompared)
)

// mayACLs tells why the client may not do something to ACLs; nil if it may.
func (c *Call) mayACLs(o authz.Operation) *protocol.Error {
	if err := c.ClusterWide(o); err != nil {
		return err
	}
	if _, open := c.Cluster.Authorizer().(authz.Open); open {
		return errNoAuthorizer
	}
	return nil
}

// describeACLs tells the ACLs that a filter matches, by resource.
func describeACLs(c *Call) {
	request := c.Body.(*kmsg.DescribeACLsRequest)
	r := request.ResponseKind().(*kmsg.DescribeACLsResponse)
	filter := authz.Filter{
		Kind: int8(request.ResourceType), Pattern: int8(request.ResourcePatternType), Name: request.ResourceName,
		Principal: request.Principal, Host: request.Host, Operation: int8(request.Operation), Permission: int8(request.PermissionType),
	}
	err := c.mayACLs(authz.Describe)
	if err == nil {
		err = filter.Check()
	}
	if err != nil {
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Answer(r)
		return
	}
	for _, a := range filter.Among(c.Cluster.Image().ACLs.All()) {
		if n := len(r.Resources); n == 0 || !describes(r.Resources[n-1], a) {
			of := kmsg.NewDescribeACLsResponseResource()
			of.ResourceType, of.ResourcePatternType, of.ResourceName = kmsg.ACLResourceType(a.Kind), kmsg.ACLResourcePatternType(a.Pattern), a.Name
			r.Resources = append(r.Resources, of)
		}
		of := &r.Resources[len(r.Resources)-1]
		of.ACLs = append(of.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission),
		})
	}
	c.Answer(r)
}

// describes reports whether an ACL is about a resource.
func describes(r kmsg.DescribeACLsResponseResource, a metadata.ACL) bool {
	return int8(r.ResourceType) == a.Kind && int8(r.ResourcePatternType) == a.Pattern && r.ResourceName == a.Name
}

// createACLs adds those that are right, all or none, and tells of each other one why it is not.
func createACLs(c *Call) {
	request := c.Body.(*kmsg.CreateACLsRequest)
	r := request.ResponseKind().(*kmsg.CreateACLsResponse)
	r.Results = make([]kmsg.CreateACLsResponseResult, len(request.Creations))
	var acls []metadata.ACL
	why := c.mayChangeACLs(len(request.Creations))
	for at, n := range request.Creations {
		a := metadata.ACL{
			Kind: int8(n.ResourceType), Pattern: int8(n.ResourcePatternType), Name: n.ResourceName,
			Principal: n.Principal, Host: n.Host, Operation: int8(n.Operation), Permission: int8(n.PermissionType),
		}
		err := why
		if err == nil {
			err = authz.CheckACL(a)
		}
		if err == nil {
			acls = append(acls, a)
			continue
		}
		r.Results[at].ErrorCode, r.Results[at].ErrorMessage = err.Kafka.Code, protocol.Detail(err)
	}
	if len(acls) == 0 {
		c.Answer(r)
		return
	}
	c.Go(func() {
		ctx, cancel := c.timeout(aclTimeoutMS)
		defer cancel()
		err := submit(ctx, c.Cluster, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: acls}})
		for at := range r.Results {
			if err != nil && r.Results[at].ErrorCode == 0 {
				r.Results[at].ErrorCode, r.Results[at].ErrorMessage = protocol.Code(err), protocol.Detail(err)
			}
		}
		c.Answer(r)
	})
}

// mayChangeACLs tells why the client may not create ACLs, or delete them by so many filters; nil if
// it may.
func (c *Call) mayChangeACLs(n int) *protocol.Error {
	if err := c.mayACLs(authz.Alter); err != nil {
		return err
	}
	if n > mostACLsAtOnce {
		return errTooManyACLs
	}
	return c.Cluster.Image().RequireExtended("ACLs")
}

// deleteACLs deletes what filters match, and tells what that was.
func deleteACLs(c *Call) {
	request := c.Body.(*kmsg.DeleteACLsRequest)
	r := request.ResponseKind().(*kmsg.DeleteACLsResponse)
	r.Results = make([]kmsg.DeleteACLsResponseResult, len(request.Filters))
	if err := c.mayChangeACLs(len(request.Filters)); err != nil {
		refuseFilters(r, err)
		c.Answer(r)
		return
	}
	c.Go(func() {
		if err := c.deleteMatching(request, r); err != nil {
			refuseFilters(r, err)
		}
		c.Answer(r)
	})
}

// refuseFilters answers each filter with an error.
func refuseFilters(r *kmsg.DeleteACLsResponse, err error) {
	for at := range r.Results {
		r.Results[at] = kmsg.NewDeleteACLsResponseResult()
		r.Results[at].ErrorCode, r.Results[at].ErrorMessage = protocol.Code(err), protocol.Detail(err)
	}
}

// deleteMatching looks for what to delete once this node has seen every change that was made before
// the request: an ACL that was just created by way of another node is found.
func (c *Call) deleteMatching(request *kmsg.DeleteACLsRequest, r *kmsg.DeleteACLsResponse) error {
	ctx, cancel := c.timeout(aclTimeoutMS)
	defer cancel()
	if err := catchUp(ctx, c.Cluster); err != nil {
		return err
	}
	all, going, found := c.Cluster.Image().ACLs.All(), make(map[metadata.ACL]bool), 0
	index, compared := authz.NewIndex(all), 0
	for at, f := range request.Filters {
		filter := authz.Filter{
			Kind: int8(f.ResourceType), Pattern: int8(f.ResourcePatternType), Name: f.ResourceName,
			Principal: f.Principal, Host: f.Host, Operation: int8(f.Operation), Permission: int8(f.PermissionType),
		}
		if err := filter.Check(); err != nil {
			r.Results[at].ErrorCode, r.Results[at].ErrorMessage = err.Kafka.Code, protocol.Detail(err)
			continue
		}
		candidates := index.Candidates(filter)
		if compared += len(candidates); compared > mostACLsCompared {
			return errFiltersVague
		}
		for _, a := range filter.Among(candidates) {
			going[a] = true
			found++
			r.Results[at].MatchingACLs = append(r.Results[at].MatchingACLs, deletedACL(a))
		}
		if found > mostACLsAtOnce {
			return errTooManyACLs
		}
	}
	if len(going) == 0 {
		return nil
	}
	return submit(ctx, c.Cluster, metadata.Command{DeleteACLs: &metadata.DeleteACLs{
		ACLs: slices.DeleteFunc(all, func(a metadata.ACL) bool { return !going[a] }),
	}})
}

func deletedACL(a metadata.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	out := kmsg.NewDeleteACLsResponseResultMatchingACL()
	out.ResourceType, out.ResourcePatternType, out.ResourceName = kmsg.ACLResourceType(a.Kind), kmsg.ACLResourcePatternType(a.Pattern), a.Name
	out.Principal, out.Host, out.Operation, out.PermissionType = a.Principal, a.Host, kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
	return out
}
