package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// ErrUntrustedTopic rejects a dead-letter record whose source topic is unverified. A forged header
// could otherwise cause reads and writes of any topic with the requester's permissions.
var ErrUntrustedTopic = errors.New("the group has no offsets in that topic, so the dead-letter record may be forged")

// checkSourceTrusted returns an error unless the source topic named by l may be read and written.
func (r *execution) checkSourceTrusted(ctx context.Context, l deadletter.Origin) error {
	if r.To != "" && !l.HeadersOnly || slices.Contains(r.TrustedTopics, l.Topic) {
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
		return fmt.Errorf("source topic %q: %w", l.Topic, ErrUntrustedTopic)
	}
	return nil
}
