package redrive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
)

// ErrUntrustedTopic rejects a dead-letter record whose origin is unverified. A forged record could
// otherwise cause reads and writes of any topic with the requester's permissions.
var ErrUntrustedTopic = errors.New("the dead-letter record may be forged")

// isApproved reports whether the request explicitly names every topic that a redrive of l accesses.
func (r *execution) isApproved(l deadletter.Origin) bool {
	return r.To != "" && !l.HeadersOnly || slices.Contains(r.TrustedTopics, l.Topic)
}

// checkSourceTrusted returns an error unless the source topic named by l may be read and written.
func (r *execution) checkSourceTrusted(ctx context.Context, l deadletter.Origin) error {
	if r.isApproved(l) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	// A deleted topic has no group offsets. It stays cached as missing, so it is not accessed.
	if t, err := r.lookupTopic(ctx, l.Topic); err != nil || len(t.leaders) == 0 {
		return err
	}
	if r.groupOffsets == nil {
		all, err := adminclient.New(r.Kafka).DescribeShareGroupOffsets(ctx, r.Group)
		if err = cmp.Or(err, all[r.Group].Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("describe share group offsets: %w", err)
		}
		r.groupOffsets = new(all[r.Group].Offsets)
	}
	if _, ok := (*r.groupOffsets)[l.Topic]; !ok {
		return fmt.Errorf("the group has no offsets in source topic %q: %w", l.Topic, ErrUntrustedTopic)
	}
	return nil
}

// verifyCopy returns the record to republish for a dead-letter record that contains a copy. Its
// producer is unknown and may lack Write on the source topic. If the cluster enforces ACLs, the copy
// must therefore match the source record, which is returned so that its headers are also genuine.
func (r *execution) verifyCopy(ctx context.Context, l deadletter.Origin, deadLetter *kgo.Record) (*kgo.Record, error) {
	if r.isApproved(l) {
		return deadLetter, nil
	}
	switch enforced, err := r.clusterEnforcesACLs(ctx); {
	case err != nil:
		return nil, err
	case !enforced:
		return deadLetter, nil
	}
	original, err := r.readOriginal(ctx, Position{l.Topic, l.Partition, l.Offset})
	switch {
	case err != nil:
		return nil, err
	case original == nil, !bytes.Equal(original.Key, deadLetter.Key), !bytes.Equal(original.Value, deadLetter.Value):
		return nil, fmt.Errorf("source topic %q has no matching record in partition %d at offset %d: %w",
			l.Topic, l.Partition, l.Offset, ErrUntrustedTopic)
	}
	return original, nil
}

// clusterEnforcesACLs reports whether the cluster has an authorizer. It requires no permission,
// because a denial also implies an authorizer.
func (r *execution) clusterEnforcesACLs(ctx context.Context) (bool, error) {
	if r.enforcesACLs == nil {
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		request := kmsg.NewPtrDescribeACLsRequest()
		request.ResourceType, request.ResourceName = kmsg.ACLResourceTypeTopic, &r.DeadLetterTopic
		request.Operation, request.PermissionType = kmsg.ACLOperationWrite, kmsg.ACLPermissionTypeAllow
		response, err := request.RequestWith(ctx, r.Kafka)
		if err != nil {
			return false, fmt.Errorf("check whether the cluster enforces ACLs: %w", err)
		}
		r.enforcesACLs = new(response.ErrorCode != kerr.SecurityDisabled.Code)
	}
	return *r.enforcesACLs, nil
}
