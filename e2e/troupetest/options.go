package troupetest

import (
	"fmt"
	"maps"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
)

// Option configures a cluster. Pass options to [Start].
type Option func(*options)

type options struct {
	nodes        int
	topics       []topicSpec
	settings     map[string]string
	onDisk       bool
	registry     *hooks.Registry // nil without a schema registry
	registryOn   []int           // nodes that serve the registry; nil selects all
	kafkaVersion string          // empty for the latest release

	listeners  []string // in addition to PLAINTEXT
	clientOpts []kgo.Opt
	seed       uint64 // for InjectRandomFaults

	leakTimeout time.Duration // resources held for longer count as leaked
}

type topicSpec struct {
	name       string
	partitions int32
}

// defaultSettings overrides production defaults that would slow tests down. It also lets an
// application that requests three replicas run against one broker.
var defaultSettings = map[string]string{
	"group.initial.rebalance.delay.ms":         "0",
	"group.streams.initial.rebalance.delay.ms": "0",
	"log.cleaner.backoff.ms":                   "100",
	"offsets.topic.num.partitions":             "4",
	"remote.log.manager.task.interval.ms":      "200",
	"replication.factor.clamp.enable":          "true",
	"transaction.state.log.num.partitions":     "4",
}

// objectStoreSetting defaults to a temporary directory that all nodes share.
const objectStoreSetting = "object.store.url"

// seedEnvVar names the environment variable that provides the default seed.
const seedEnvVar = "TROUPETEST_SEED"

func resolveOptions(opts []Option) (options, error) {
	o := options{
		nodes:       1,
		settings:    maps.Clone(defaultSettings),
		seed:        uint64(time.Now().UnixNano()),
		leakTimeout: defaultLeakTimeout,
	}
	if seed := os.Getenv(seedEnvVar); seed != "" {
		var err error
		if o.seed, err = strconv.ParseUint(seed, 10, 64); err != nil {
			return o, fmt.Errorf("%s must be an unsigned integer, got %q", seedEnvVar, seed)
		}
	}

	for _, option := range opts {
		option(&o)
	}
	return o, nil
}

// Nodes sets the number of brokers. The default is 1.
func Nodes(n int) Option { return func(o *options) { o.nodes = n } }

// Topic creates a topic at startup. Its replication factor is 3, or the number of brokers if that
// is smaller.
func Topic(name string, partitions int32) Option {
	return func(o *options) { o.topics = append(o.topics, topicSpec{name: name, partitions: partitions}) }
}

// Setting sets a Kafka broker configuration property, such as "log.retention.ms", on every broker.
func Setting(name, value string) Option { return func(o *options) { o.settings[name] = value } }

// Listener adds a listener to every broker, in addition to the PLAINTEXT listener that
// [Cluster.Client] uses. The name is a security protocol, such as SSL or SASL_SSL, or a name from
// listener.security.protocol.map. Configure the listener with [Setting] and connect to
// [Cluster.ListenerAddresses].
func Listener(name string) Option {
	return func(o *options) { o.listeners = append(o.listeners, name) }
}

// KafkaVersion restricts the brokers to the API versions of a Kafka release, such as "2.8" or
// "3.9". They advertise only those versions and reject newer requests.
func KafkaVersion(release string) Option { return func(o *options) { o.kafkaVersion = release } }

// ClientOptions sets default options for [Cluster.Client] and [Cluster.Admin]. Options passed to
// those methods take precedence.
func ClientOptions(opts ...kgo.Opt) Option {
	return func(o *options) { o.clientOpts = append(o.clientOpts, opts...) }
}

// Seed sets the random seed for [Cluster.InjectRandomFaults]. The default is the environment
// variable TROUPETEST_SEED or, if that is unset, a new seed for each cluster.
func Seed(n uint64) Option { return func(o *options) { o.seed = n } }

// OnDisk stores broker data in temporary directories, with fsync as in production, instead of in
// memory. On Windows, which has no disk store, [Start] skips the test.
func OnDisk() Option { return func(o *options) { o.onDisk = true } }

// Internal is reserved for package registrytest.
func Internal(registry any, nodes ...int) Option {
	return func(o *options) {
		o.registry = registry.(*hooks.Registry)
		o.registryOn = nodes
	}
}
