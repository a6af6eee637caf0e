package source

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Remote returns a Remote that shares the client's connections. It does not support the methods
// that require DialOptions.Leader.
func (c Client) Remote() Remote { return &networkRemote{client: c, leader: c, log: slog.Default()} }

// Principal returns the principal that a source with the default mapping assigns to s, or "" if it
// is unknown.
func Principal(s metadata.MirrorSource) string {
	if s.Mechanism != "" {
		if s.User == "" || s.TokenAuth {
			return ""
		}
		return "User:" + s.User
	}

	if block, _ := pem.Decode([]byte(s.Certificate)); block != nil {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			return "User:" + certificate.Subject.String()
		}
	}
	return ""
}

func (r *networkRemote) ShareOffsets(ctx context.Context, group string) (_ map[Key]int64, err error) {
	defer r.client.calls.add(ctx)()
	defer r.onPanic(func(cause error) { err = cause })
	return ReadShareOffsets(ctx, r.client, group)
}

// ReadShareOffsets implements Remote.ShareOffsets. to must reach the group's coordinator.
func ReadShareOffsets(ctx context.Context, to kmsg.Requestor, group string) (map[Key]int64, error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	resp, err := req.RequestWith(ctx, to)
	switch {
	case err != nil:
		return nil, err
	case len(resp.Groups) != 1:
		return nil, ErrOmitted
	}

	starts := make(map[Key]int64)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("%s: %w", Key{Topic: t.Topic, Index: p.Partition}, err)
			}
			starts[Key{Topic: t.Topic, Index: p.Partition}] = p.StartOffset
		}
	}
	return starts, kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

func (r *networkRemote) IsRestricted(ctx context.Context) (_ bool, err error) {
	defer r.client.calls.add(ctx)()
	defer r.onPanic(func(cause error) { err = cause })
	return IsRestricted(ctx, r.client)
}

// IsRestricted implements Remote.IsRestricted for any connection to a cluster.
func IsRestricted(ctx context.Context, to kmsg.Requestor) (bool, error) {
	// A super user may perform every operation, so one missing operation is proof enough. A
	// negative value means that the broker did not report the operations, which proves nothing.
	lacks := func(operations int32, o kmsg.ACLOperation) bool { return operations >= 0 && operations&(1<<o) == 0 }

	describe := kmsg.NewPtrDescribeClusterRequest()
	describe.IncludeClusterAuthorizedOperations = true
	cluster, err := describe.RequestWith(ctx, to)
	if err == nil && cluster.ErrorCode == 0 && lacks(cluster.ClusterAuthorizedOperations, kmsg.ACLOperationAlter) {
		return true, nil
	}

	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return false, fmt.Errorf("read the authorized operations: %w", err)
	}
	return slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == 0 && lacks(t.AuthorizedOperations, kmsg.ACLOperationDelete)
	}), nil
}

// Uncopied lists the entities that have one type of settings, which a mirror does not copy.
type Uncopied struct {
	Type  string
	Names []string // sorted
	Err   error
}

func (r *networkRemote) UncopiedSettings(ctx context.Context) (all []Uncopied) {
	defer r.client.calls.add(ctx)()
	defer r.onPanic(func(cause error) { all = append(all, Uncopied{Type: "settings", Err: cause}) })
	admin := kadm.NewClient(r.client.Client)
	users, err := admin.DescribeUserSCRAMs(ctx)
	all = append(all, Uncopied{Type: "SCRAM users", Names: slices.Sorted(maps.Keys(users)), Err: err})

	quotas, err := admin.DescribeClientQuotas(ctx, false, nil)
	var entities []string
	for _, q := range quotas {
		entities = append(entities, q.Entity.String())
	}
	slices.Sort(entities)
	all = append(all, Uncopied{Type: "quotas", Names: entities, Err: err})

	groups, err := r.configuredGroups(ctx)
	return append(all, Uncopied{Type: "group settings", Names: groups, Err: err})
}

// configuredGroups returns the sorted IDs of the groups that have settings. Brokers before Kafka
// 4.1 cannot list them.
func (r *networkRemote) configuredGroups(ctx context.Context) ([]string, error) {
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
	resp, err := req.RequestWith(ctx, r.client)
	switch {
	case err != nil:
		return nil, err
	case resp.Version == 0:
		return nil, errors.New("the broker is older than Kafka 4.1")
	}

	var ids []string
	for _, resource := range resp.ConfigResources {
		ids = append(ids, resource.Name)
	}
	slices.Sort(ids)
	return ids, kerr.ErrorForCode(resp.ErrorCode)
}
