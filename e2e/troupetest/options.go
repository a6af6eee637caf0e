package troupetest

import (
	"fmt"
	"maps"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Option is how a cluster is to be.
type Option func(*options)

type options struct {
	nodes    int
	topics   []topic
	settings map[string]string
	disk     bool
	release  string // of Kafka; empty: the newest

	listeners []string // besides PLAINTEXT
	client    []kgo.Opt
	seed      uint64 // of Trouble

	goneWithin time.Duration // what is there for longer has leaked
}

type topic struct {
	name       string
	partitions int32
}

// settings are those of every broker that are not the defaults: waits that serve a group or a
// topic of production, and only make a test slow; and a program that asks for three replicas is
// tested with one broker, too.
var settings = map[string]string{
	"group.initial.rebalance.delay.ms":         "0",
	"group.streams.initial.rebalance.delay.ms": "0",
	"log.cleaner.backoff.ms":                   "100",
	"offsets.topic.num.partitions":             "4",
	"replication.factor.clamp.enable":          "true",
	"transaction.state.log.num.partitions":     "4",
}

// seedVariable names the seed of clusters that have no option Seed.
const seedVariable = "TROUPETEST_SEED"

func optionsOf(all []Option) (options, error) {
	o := options{nodes: 1, settings: maps.Clone(settings), seed: uint64(time.Now().UnixNano()), goneWithin: goneWithin}
	if seed := os.Getenv(seedVariable); seed != "" {
		var err error
		if o.seed, err = strconv.ParseUint(seed, 10, 64); err != nil {
			return o, fmt.Errorf("%s is a whole number, and not %q", seedVariable, seed)
		}
	}
	for _, option := range all {
		option(&o)
	}
	return o, nil
}

// Nodes is how many brokers there are, one by default.
func Nodes(n int) Option { return func(o *options) { o.nodes = n } }

// Topic makes a topic before the test begins, with replicas on three brokers, or on all if there
// are fewer.
func Topic(name string, partitions int32) Option {
	return func(o *options) { o.topics = append(o.topics, topic{name, partitions}) }
}

// Setting sets one of Kafka's broker settings by Kafka's name, on every broker.
func Setting(name, value string) Option { return func(o *options) { o.settings[name] = value } }

// Listener adds a listener to every broker, beside the plain one that the cluster's own clients
// use: SSL, SASL_SSL, or a name of your own with listener.security.protocol.map. What it needs is
// set by Setting.
func Listener(name string) Option {
	return func(o *options) { o.listeners = append(o.listeners, name) }
}

// AsVersion has the brokers tell clients that they speak what those of a release of Kafka do, such
// as 2.8 or 3.9, and refuse what is newer: a client works with them as it would with that release.
func AsVersion(release string) Option { return func(o *options) { o.release = release } }

// ClientOptions are options of every client that the cluster makes, before its own.
func ClientOptions(all ...kgo.Opt) Option {
	return func(o *options) { o.client = append(o.client, all...) }
}

// Seed is what Trouble draws its faults by: the same ones each time. Without it the seed is
// what the variable TROUPETEST_SEED says, or else another one for each cluster.
func Seed(n uint64) Option { return func(o *options) { o.seed = n } }

// OnDisk has the brokers keep their data in directories of the test instead of in memory, synced as
// in production. On Windows, where brokers cannot, Start skips the test.
func OnDisk() Option { return func(o *options) { o.disk = true } }
