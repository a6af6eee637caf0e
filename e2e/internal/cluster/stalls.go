package cluster

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// TolerateStalls makes a test independent of the machine's speed. The harness waits, clients retry
// and nodes shut down for up to polltest.HangTimeout. Every short and long test should use it.
// Benchmarks and nightly suites omit it, because the default bounds are part of what they check.
// The latency suite also applies these bounds.
func TolerateStalls() Option { return func(c *Cluster) { c.tolerateStalls = true } }

// Timeout returns bound, or polltest.LatencyBound(bound) if the cluster tolerates stalls.
func (c *Cluster) Timeout(bound time.Duration) time.Duration {
	if c.tolerateStalls {
		return polltest.LatencyBound(bound)
	}
	return bound
}

// requestTimeout is like Cluster.Timeout for a single request to the node.
func (n *Node) requestTimeout(bound time.Duration) time.Duration {
	// Network and disk faults can block a request forever, so the caller needs time to retry.
	if n.machine != nil {
		return bound
	}
	return n.c.Timeout(bound)
}

// clientOptions returns the options of a client, in which overrides replace the defaults.
func (c *Cluster) clientOptions(seeds []string, overrides ...kgo.Opt) []kgo.Opt {
	options := ClientOptions(seeds...)
	if c.tolerateStalls {
		options = append(options, clienttest.Options(seeds...)...)
	}
	return slices.Concat(options, overrides, c.credentials)
}
