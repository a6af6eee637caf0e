package troupetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Variant is a named cluster or client configuration for [Matrix].
type Variant struct {
	Name    string // component of the subtest name; may be empty
	Options []Option
}

// Axis is one dimension of a [Matrix]: a list of alternative variants.
type Axis []Variant

// Matrix runs test as a subtest, with a new cluster, for every combination of one variant per axis:
//
//	troupetest.Matrix(t, test, troupetest.Always(troupetest.Topic("t", 3)),
//		troupetest.OverNodes(1, 3), troupetest.OverCodecs("none", "zstd"))
//
// Subtests are named after their variants, for example nodes=3,codec=zstd.
func Matrix(t *testing.T, test func(*testing.T, *Cluster), axes ...Axis) {
	t.Helper()
	for _, v := range cartesianProduct(axes) {
		t.Run(v.Name, func(t *testing.T) { test(t, Start(t, v.Options...)) })
	}
}

// cartesianProduct returns all combinations of variants. The last axis varies fastest.
func cartesianProduct(axes []Axis) []Variant {
	variants := []Variant{{}}
	for _, axis := range axes {
		var extended []Variant
		for _, prefix := range variants {
			for _, v := range axis {
				extended = append(extended, Variant{
					Name:    strings.Trim(prefix.Name+","+v.Name, ","),
					Options: slices.Concat(prefix.Options, v.Options),
				})
			}
		}
		variants = extended
	}
	return variants
}

// Always returns an axis that applies the options to every cluster of a [Matrix].
func Always(options ...Option) Axis { return Axis{{Options: options}} }

// OverNodes returns an axis that varies the number of brokers.
func OverNodes(counts ...int) Axis {
	return newAxis("nodes", counts, func(n int) Option { return Nodes(n) })
}

// OverVersions returns an axis that varies the emulated Kafka release. See [KafkaVersion].
func OverVersions(releases ...string) Axis { return newAxis("version", releases, KafkaVersion) }

// OverAcks returns an axis that varies the producer's acks setting: 0 (none), 1 (leader) or -1
// (all). Only -1 enables idempotence. It panics on other values.
func OverAcks(acks ...int) Axis {
	return newAxis("acks", acks, func(acks int) Option {
		switch acks {
		case 0:
			return ClientOptions(kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
		case 1:
			return ClientOptions(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		case -1:
			return ClientOptions(kgo.RequiredAcks(kgo.AllISRAcks()))
		}
		panic(fmt.Sprintf("troupetest: invalid acks value %d: must be 0, 1 or -1", acks))
	})
}

// codecs maps Kafka's compression type names to codecs.
var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// OverCodecs returns an axis that varies the producer's compression codec: none, gzip, snappy, lz4
// or zstd. It panics on other names.
func OverCodecs(names ...string) Axis {
	return newAxis("codec", names, func(name string) Option {
		codec, ok := codecs[name]
		if !ok {
			panic(fmt.Sprintf("troupetest: unknown codec %q: must be none, gzip, snappy, lz4 or zstd", name))
		}
		return ClientOptions(kgo.ProducerBatchCompression(codec))
	})
}

func newAxis[V any](label string, values []V, option func(V) Option) (a Axis) {
	for _, v := range values {
		a = append(a, Variant{Name: fmt.Sprintf("%s=%v", label, v), Options: []Option{option(v)}})
	}
	return a
}
