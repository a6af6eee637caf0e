package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// storedKey is a key in one partition. Compaction compares the stored bytes, so a key that was
// encoded with two schema versions needs two tombstones.
type storedKey struct {
	partition int32
	key       string
}

// deleteKey writes the tombstone to the partition that its key hashes to, and to each partition
// that holds the key. Clients use different hash functions, and added partitions change the result.
func (p *produceOptions) deleteKey(
	ctx context.Context, c *cobra.Command, s *cli.Session, report *deliveryReporter, tombstone *kgo.Record,
) error {
	topic := report.topic
	holders := map[storedKey]bool{}
	if topic.partitions > 0 {
		hashed := kgo.StickyKeyPartitioner(nil).ForTopic(topic.name).Partition(tombstone, topic.partitions)
		holders[storedKey{int32(hashed), string(tombstone.Key)}] = true
	} else {
		holders[storedKey{anyPartition, string(tombstone.Key)}] = true
	}

	var searchErr error
	isEncoded := string(tombstone.Key) != p.key
	if hasOnlyOnePlace := topic.partitions == 1 && !isEncoded; !topic.missing && !hasOnlyOnePlace {
		s.Notef("searching %s for the partitions that hold the key", cli.Sanitize(topic.name))
		searchErr = p.findKey(ctx, c, s.Tool, tombstone, holders)
	}

	pending := slices.SortedFunc(maps.Keys(holders), func(a, b storedKey) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.key, b.key))
	})
	writeErr := produceAll(ctx, s, report, func() (*kgo.Record, error) {
		if len(pending) == 0 {
			return nil, io.EOF
		}

		r := *tombstone
		r.Partition, r.Key = pending[0].partition, []byte(pending[0].key)
		pending = pending[1:]
		return &r, nil
	})

	if searchErr != nil {
		searchErr = cli.Failf("other partitions may still hold the key, because the search is incomplete: %w; "+
			"repeat the command, or write a tombstone to each of them with --partition", s.CommandError(searchErr))
	}
	return errors.Join(writeErr, searchErr)
}

// findKey adds the places in which the topic has a value for the tombstone's key to holders. It
// searches the available partitions even if it returns an error.
func (p *produceOptions) findKey(
	ctx context.Context, c *cobra.Command, t *cli.Tool, tombstone *kgo.Record, holders map[storedKey]bool,
) error {
	s, err := t.Connect(ctx, c, (&consumeOptions{}).clientOptions()...)
	if err != nil {
		return err
	}
	defer s.Client.Close()

	hasKey, err := p.newKeyMatcher(ctx, s, tombstone.Key)
	if err != nil {
		return err
	}
	reader, unavailable := newAvailableReader(ctx, s, tombstone.Topic)

	err = reader.run(ctx, func(r *kgo.Record) error {
		if !r.Attrs.IsControl() && r.Value != nil && hasKey(r) {
			holders[storedKey{r.Partition, string(r.Key)}] = true
		}
		return nil
	})
	return cmp.Or(unavailable, err)
}

// newKeyMatcher returns the predicate for records with the given stored key. If a schema has
// encoded that key, it also searches the decoded keys like `consume --key`, to find other schema
// versions. It does not accept the other spellings of that search, which can be different keys.
func (p *produceOptions) newKeyMatcher(
	ctx context.Context, s *cli.Session, key []byte,
) (func(*kgo.Record) bool, error) {
	isExact := func(r *kgo.Record) bool { return bytes.Equal(r.Key, key) || string(r.Key) == p.key }
	if string(key) == p.key {
		return isExact, nil
	}

	d, err := decodeOptions{registry: p.schemas.registry, always: true}.newDecoder(ctx, s.Tool, s.Notef)
	search := recordcodec.NewMatcher(recordcodec.Filter{Key: p.key})
	return func(r *kgo.Record) bool {
		decoded, _ := d.decode(ctx, &kgo.Record{Topic: r.Topic, Key: r.Key, Headers: r.Headers})
		return isExact(r) || search.Matches(batch.Record{}, decoded, recordcodec.Decoded{})
	}, err
}

// newAvailableReader returns a reader of all records in the available partitions of a topic, and
// an error if there may be other partitions.
func newAvailableReader(ctx context.Context, s *cli.Session, topic string) (*rangeReader, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()

	details, err := s.DescribeTopics(ctx, topic)
	err = cmp.Or(err, details[topic].Err)

	// Only ListBounds waits for an election, but a failed broker can leave it without end offsets.
	bounds, boundsErr := s.Admin.ListAvailableBounds(ctx, topic)
	if cmp.Or(boundsErr, bounds.Starts.Error(), bounds.Ends.Error()) != nil {
		if retried, retryErr := s.Admin.ListBounds(ctx, false, topic); retryErr == nil {
			bounds = retried
		}
	}

	r := &rangeReader{Session: s, topics: details, next: kadm.Offsets{}, stop: kadm.Offsets{}, failsIfIdle: true}
	for _, partition := range slices.Sorted(maps.Keys(details[topic].Partitions)) {
		start, end := bounds.Lookup(topic, partition)
		if start < 0 || end < 0 {
			err = cmp.Or(err, cli.Failf("partition %d is unavailable", partition))
			continue
		}
		r.next.AddOffset(topic, partition, start, -1)
		r.stop.AddOffset(topic, partition, end, -1)
	}
	return r, err
}
