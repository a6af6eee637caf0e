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

// ErrNotRead is why a letter is not believed: whoever may write letters can make them name any
// topic, which would be read and written with the rights of who gives the order.
var ErrNotRead = errors.New("the group is not known to read that topic, and the letter may be forged")

// believes tells why the topic that a letter names is neither read nor written; nil if it may be.
func (r *run) believes(ctx context.Context, l deadletter.Origin) error {
	if r.To != "" && !l.HeadersOnly || slices.Contains(r.Believed, l.Topic) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	// a group has no offsets in a topic that was deleted, which the run takes for gone from now on
	if t, err := r.topic(ctx, l.Topic); err != nil || len(t.leaders) == 0 {
		return err
	}
	if r.begun == nil {
		all, err := adminclient.New(r.Kafka).DescribeShareGroupOffsets(ctx, r.Group)
		if err = cmp.Or(err, all[r.Group].Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("which topics the group reads is not known: %w", err)
		}
		r.begun = new(all[r.Group].Offsets)
	}
	if _, ok := (*r.begun)[l.Topic]; !ok {
		return fmt.Errorf("it names %q: %w", l.Topic, ErrNotRead)
	}
	return nil
}
