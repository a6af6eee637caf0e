package handler

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// quotaTimeoutMS is the timeout for committing a quota change, in milliseconds.
const quotaTimeoutMS = 30_000

// describeClientQuotas handles DescribeClientQuotas (KIP-546). It returns the quotas of the
// entities that match the filter.
func describeClientQuotas(c *Call) {
	request := c.Body.(*kmsg.DescribeClientQuotasRequest)
	r := request.ResponseKind().(*kmsg.DescribeClientQuotasResponse)

	err := c.AuthorizeCluster(authz.DescribeConfigs)
	if err == nil {
		err = checkQuotaFilter(request.Components)
	}
	if err != nil {
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
		return
	}

	for _, f := range request.Components {
		if f.EntityType == quota.IPType && f.Match != nil {
			*f.Match, _ = quota.NormalizeIP(*f.Match)
		}
	}

	r.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for _, q := range matchingQuotas(c.Cluster.Image().Quotas, request) {
		out := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, p := range quota.Parts(q.Entity) {
			out.Entity = append(out.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: p.Type, Name: p.Name})
		}
		for _, name := range slices.Sorted(maps.Keys(q.Limits)) {
			out.Values = append(out.Values,
				kmsg.DescribeClientQuotasResponseEntryValue{Key: name, Value: q.Limits[name]})
		}
		r.Entries = append(r.Entries, out)
	}

	c.Respond(r)
}

// checkQuotaFilter validates a DescribeClientQuotas filter using Kafka's rules.
func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) *protocol.Error {
	seen := make(map[string]bool)
	for _, f := range components {
		switch {
		case f.EntityType == "":
			return protocol.Errorf(kerr.InvalidRequest, "Invalid empty entity type.")
		case seen[f.EntityType]:
			return protocol.Errorf(kerr.InvalidRequest, "Entity type %s cannot appear more than once in the filter.",
				f.EntityType)
		case f.EntityType != quota.UserType && f.EntityType != quota.ClientIDType && f.EntityType != quota.IPType:
			return protocol.Errorf(kerr.UnsupportedVersion, "Unsupported entity type %s", f.EntityType)
		case f.MatchType < kmsg.QuotasMatchTypeExact || f.MatchType > kmsg.QuotasMatchTypeAny:
			return protocol.Errorf(kerr.InvalidRequest, "Unknown match type %d", f.MatchType)
		case (f.MatchType == kmsg.QuotasMatchTypeExact) != (f.Match != nil):
			return protocol.Errorf(kerr.InvalidRequest,
				"A match name is required for an exact match and is not allowed for other match types.")
		}
		seen[f.EntityType] = true
	}

	if seen[quota.IPType] && len(seen) > 1 {
		return protocol.Errorf(kerr.InvalidRequest,
			"Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.")
	}
	return nil
}

// matchingQuotas returns the sorted quotas that match a valid request.
func matchingQuotas(all *metadata.Quotas, request *kmsg.DescribeClientQuotasRequest) []metadata.Quota {
	entity, isExact := exactQuotaEntity(request)
	if !isExact || all == nil {
		return all.Select(func(e metadata.QuotaEntity) bool { return quotaMatches(request, e) })
	}

	if q, found := all.ByEntity[entity]; found {
		return []metadata.Quota{q}
	}
	return nil
}

// exactQuotaEntity returns the only entity that can match a request, or false if there is no such
// entity.
func exactQuotaEntity(request *kmsg.DescribeClientQuotasRequest) (metadata.QuotaEntity, bool) {
	var parts []quota.Part
	for _, f := range request.Components {
		if f.MatchType == kmsg.QuotasMatchTypeAny {
			return metadata.QuotaEntity{}, false
		}
		parts = append(parts, quota.Part{Type: f.EntityType, Name: f.Match})
	}

	entity, err := quota.ParseEntity(parts)
	return entity, request.Strict && err == nil
}

// quotaMatches reports whether an entity matches every filter component. For a strict request, the
// entity must have no additional parts. It runs for every quota, so it does not allocate.
func quotaMatches(request *kmsg.DescribeClientQuotasRequest, e metadata.QuotaEntity) bool {
	for _, f := range request.Components {
		var name string
		switch f.EntityType {
		case quota.UserType:
			name, e.User = e.User, ""
		case quota.ClientIDType:
			name, e.ClientID = e.ClientID, ""
		case quota.IPType:
			name, e.IP = e.IP, ""
		}
		if !quotaNameMatches(f, name) {
			return false
		}
	}

	hasOtherParts := e.User != "" || e.ClientID != "" || e.IP != ""
	return !request.Strict || !hasOtherParts
}

// quotaNameMatches reports whether a part of an entity matches f. An absent part has no name.
func quotaNameMatches(f kmsg.DescribeClientQuotasRequestComponent, name string) bool {
	switch {
	case name == "":
		return false
	case f.MatchType == kmsg.QuotasMatchTypeAny:
		return true
	case name == metadata.DefaultEntity:
		return f.Match == nil
	}
	return f.Match != nil && *f.Match == name
}

// alterClientQuotas handles AlterClientQuotas (KIP-546). It commits the valid entries atomically
// and returns an error for each invalid entry.
func alterClientQuotas(c *Call) {
	request := c.Body.(*kmsg.AlterClientQuotasRequest)
	requestErr := c.AuthorizeCluster(authz.AlterConfigs)
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(quotaTimeoutMS)
		defer cancel()

		// Another node may just have set the quota.
		if requestErr == nil && slices.ContainsFunc(request.Entries, removalsMustMatch) {
			requestErr = syncMetadata(ctx, c.Cluster)
		}

		r, changes := parseQuotaChanges(c.Cluster.Image().Quotas, request, requestErr)
		if len(changes) == 0 || request.ValidateOnly {
			c.Respond(r)
			return
		}

		err := submitCommand(ctx, c.Cluster, metadata.Command{
			AlterClientQuotas: &metadata.AlterClientQuotas{Entries: changes},
		})
		for i := range r.Entries {
			if err != nil && r.Entries[i].ErrorCode == 0 {
				r.Entries[i].ErrorCode = protocol.Code(err)
				r.Entries[i].ErrorMessage = protocol.Detail(err)
			}
		}

		c.Respond(r)
	})
}

func removalsMustMatch(e kmsg.AlterClientQuotasRequestEntry) bool {
	return clusterinfo.HasRemovalTag(&e.UnknownTags)
}

// parseQuotaChanges returns the valid changes, and a response with the errors of the other entries.
// requestErr, if not nil, rejects all entries.
func parseQuotaChanges(
	current *metadata.Quotas, request *kmsg.AlterClientQuotasRequest, requestErr *protocol.Error,
) (r *kmsg.AlterClientQuotasResponse, changes []metadata.QuotaChange) {
	r = request.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	seen := make(map[metadata.QuotaEntity]bool)
	for _, e := range request.Entries {
		out := kmsg.NewAlterClientQuotasResponseEntry()
		for _, p := range e.Entity {
			out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: p.Type, Name: p.Name})
		}

		change, err := parseQuotaChange(e)
		if err == nil && seen[change.Entity] {
			err = protocol.Errorf(kerr.InvalidRequest, "Ignoring duplicate entity")
		}
		if err == nil && removalsMustMatch(e) {
			err = checkQuotaRemovalsMatch(current, change.Entity, e.Ops)
		}
		if requestErr != nil {
			err = requestErr
		}

		if err != nil {
			out.ErrorCode = err.Kafka.Code
			out.ErrorMessage = protocol.Detail(err)
		} else {
			seen[change.Entity] = true
			changes = append(changes, change)
		}
		r.Entries = append(r.Entries, out)
	}
	return r, changes
}

// checkQuotaRemovalsMatch rejects the removal of a limit that the entity lacks. current may be nil.
func checkQuotaRemovalsMatch(
	current *metadata.Quotas, entity metadata.QuotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp,
) *protocol.Error {
	var limits map[string]float64
	if current != nil {
		limits = current.ByEntity[entity].Limits
	}

	for _, op := range ops {
		if _, isSet := limits[op.Key]; op.Remove && !isSet {
			return notSetError(op.Key)
		}
	}
	return nil
}

// parseQuotaChange validates a request entry and converts it to a metadata change.
func parseQuotaChange(e kmsg.AlterClientQuotasRequestEntry) (metadata.QuotaChange, *protocol.Error) {
	var parts []quota.Part
	for _, p := range e.Entity {
		parts = append(parts, quota.Part{Type: p.Type, Name: p.Name})
	}

	entity, err := quota.ParseEntity(parts)
	change := metadata.QuotaChange{Entity: entity, Set: make(map[string]*float64)}
	if err == nil {
		err = entity.CheckSize()
	}

	for _, o := range e.Ops {
		if _, duplicate := change.Set[o.Key]; duplicate && err == nil {
			err = protocol.Errorf(kerr.InvalidRequest, "Duplicate quota key %s", o.Key)
		}
		change.Set[o.Key] = &o.Value
		if o.Remove {
			change.Set[o.Key] = nil
		} else if err == nil {
			err = quota.CheckLimit(entity, o.Key, o.Value)
		}
	}
	return change, err
}
