package clienttest

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	// retryInterval replaces franz-go's delays of up to five seconds, which would dominate test time.
	retryInterval = 50 * time.Millisecond
	maxRetries    = int(polltest.HangTimeout / retryInterval)
)

// New returns a client for the given seed brokers, and closes it when the test ends. The options
// override those of [Options]. A test that expects a retriable error must limit the retries, for
// example with kgo.RequestRetries(0).
func New(t testing.TB, seeds []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()

	client, err := kgo.NewClient(append(Options(seeds...), options...)...)
	if err != nil {
		t.Fatalf("create a Kafka client: %v", err)
	}

	t.Cleanup(client.Close)
	return client
}

// Options returns the options of [New], for callers that control the lifetime of their client.
//
// The timeout of a single attempt keeps its default, because a client needs it to leave a paused or
// unreachable node.
func Options(seeds ...string) []kgo.Opt {
	return append(RetryOptions(), kgo.SeedBrokers(seeds...))
}

// RetryOptions is like [Options] without the seed brokers.
func RetryOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.MetadataMinAge(retryInterval),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryInterval }),
		kgo.RetryTimeout(polltest.HangTimeout),
		kgo.RequestRetries(maxRetries),
		// A node reports a new topic as unknown until it has applied the creation.
		kgo.UnknownTopicRetries(maxRetries),
	}
}
