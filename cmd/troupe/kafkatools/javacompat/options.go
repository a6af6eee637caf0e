package javacompat

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Options converts Java client properties to franz-go options, applying Java's defaults so that
// measurements use the expected configuration. It records used properties and validation errors for
// Check.
type Options struct {
	Settings
	read       map[string]bool
	overridden []string // descriptions of user values replaced by Override
	err        error
}

// Options returns the options from the properties file and flags.
func (c *Client) Options() (*Options, error) {
	set, err := c.Settings()
	if err != nil {
		return nil, err
	}

	o := &Options{Settings: set, read: map[string]bool{serversName: true}}
	if c.Servers != "" {
		o.Override(serversName, c.Servers, "--bootstrap-server")
	}
	return o, nil
}

// Override forces a property value, as Kafka's script does. by names the responsible flag or the
// script. Check reports any replaced user value.
func (o *Options) Override(name, value, by string) {
	if was := o.Get(name); was != "" && was != value {
		o.overridden = append(o.overridden, fmt.Sprintf("%s (%s sets it to %s)", name, by, value))
	}
	o.Settings[name] = value
}

// Get returns a property's trimmed value, or "" if unset, and marks it as used.
func (o *Options) Get(name string) string {
	o.read[name] = true
	return strings.TrimSpace(o.Settings[name])
}

func (o *Options) intSetting(name string, defaultValue, minValue, maxValue int) int {
	text := o.Get(name)
	if text == "" {
		return defaultValue
	}

	n, err := strconv.Atoi(text)
	if err != nil || n < minValue || n > maxValue {
		o.err = errors.Join(o.err, fmt.Errorf("%s must be between %d and %d, got %q", name, minValue, maxValue, text))
		return defaultValue
	}
	return n
}

func (o *Options) durationSetting(name string, defaultValue, minValue, maxValue int) time.Duration {
	return time.Duration(o.intSetting(name, defaultValue, minValue, maxValue)) * time.Millisecond
}

// enumSetting looks up a property's value in all, ignoring case. It records an error for an unknown
// value.
func enumSetting[T any](o *Options, name, defaultValue string, all map[string]T) T {
	text := cmp.Or(o.Get(name), defaultValue)
	for word, choice := range all {
		if strings.EqualFold(word, text) {
			return choice
		}
	}

	o.err = errors.Join(o.err,
		fmt.Errorf("%s must be one of %s, got %q", name, strings.Join(slices.Sorted(maps.Keys(all)), ", "), text))
	return all[defaultValue]
}

// Check returns any validation errors. Otherwise it lists unused and overridden properties in
// notes.
func (o *Options) Check(notes io.Writer) error {
	if o.err != nil {
		return cli.UsageError(o.err)
	}

	unread := slices.DeleteFunc(slices.Sorted(maps.Keys(o.Settings)), func(name string) bool {
		forConnection := slices.Contains(connectionProperties, name) ||
			strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.")
		return o.read[name] || forConnection
	})
	unread = append(unread, o.overridden...)
	if len(unread) > 0 {
		fmt.Fprintf(notes, "ignored properties: %s\n", cli.Sanitize(strings.Join(unread, ", ")))
	}
	return nil
}

// MaxBytes is the maximum record, batch and fetch size.
const MaxBytes = 64 << 20

// DeliveryTimeout returns delivery.timeout.ms, the time limit for acknowledging a record.
func (o *Options) DeliveryTimeout() time.Duration {
	return o.durationSetting("delivery.timeout.ms", 120_000, 1000, math.MaxInt32)
}

// MaxBlockTime returns max.block.ms, the time limit for obtaining topic metadata.
func (o *Options) MaxBlockTime() time.Duration {
	return o.durationSetting("max.block.ms", 60_000, 0, math.MaxInt32)
}

// ProducerOpts returns producer options for records of up to maxRecordBytes.
func (o *Options) ProducerOpts(maxRecordBytes int) []kgo.Opt {
	// Java sends a record larger than batch.size in its own batch. franz-go rejects it, so raise
	// the limit.
	const overheadBytes = 128 // batch and record headers
	batch := max(o.intSetting("batch.size", 16<<10, 0, MaxBytes), maxRecordBytes+overheadBytes, 512)
	batch = min(batch, o.intSetting("max.request.size", 1<<20, 512, MaxBytes))

	return append(o.ackOpts(),
		kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(60), // ten per second during topic creation
		kgo.ProducerBatchMaxBytes(int32(batch)),
		kgo.ProducerLinger(o.durationSetting("linger.ms", 5, 0, 60_000)),
		kgo.MaxBufferedBytes(o.intSetting("buffer.memory", 32<<20, 1, math.MaxInt32)), kgo.MaxBufferedRecords(1<<20),
		kgo.RecordDeliveryTimeout(o.DeliveryTimeout()),
		kgo.ProduceRequestTimeout(o.durationSetting("request.timeout.ms", 30_000, 100, math.MaxInt32)),
		kgo.ProducerBatchCompression(enumSetting(o, "compression.type", "none", codecs)))
}

// codecs uses levels that compress random ASCII text, as Java's codecs do. The default levels would
// leave benchmark payloads uncompressed.
var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
	"gzip": kgo.GzipCompression().WithLevel(7), "zstd": kgo.ZstdCompression().WithLevel(3),
}

// ackOpts returns the acknowledgement, retry, idempotence and transaction options.
func (o *Options) ackOpts() []kgo.Opt {
	acks := enumSetting(o, "acks", "all", map[string]kgo.Acks{
		"all": kgo.AllISRAcks(),
		"-1":  kgo.AllISRAcks(),
		"1":   kgo.LeaderAck(),
		"0":   kgo.NoAck(),
	})

	retries := o.intSetting("retries", math.MaxInt32, 0, math.MaxInt32)
	canBeIdempotent := acks == kgo.AllISRAcks() && retries > 0
	idempotent := enumSetting(o, "enable.idempotence", strconv.FormatBool(canBeIdempotent),
		map[string]bool{"true": true, "false": false})

	transactionalID := o.Get("transactional.id")
	all := []kgo.Opt{kgo.RequiredAcks(acks), kgo.RecordRetries(retries)}
	switch {
	case idempotent && !canBeIdempotent, transactionalID != "" && !idempotent:
		o.err = errors.Join(o.err,
			errors.New("transactions require enable.idempotence, which requires acks=all and retries > 0"))
	case transactionalID != "":
		all = append(all, kgo.TransactionalID(transactionalID),
			kgo.TransactionTimeout(o.durationSetting("transaction.timeout.ms", 60_000, 1, math.MaxInt32)))
	case idempotent:
		// otherwise the client can block indefinitely
		all = append(all, kgo.AllowIdempotentProduceCancellation())
	default:
		all = append(all, kgo.DisableIdempotentWrite(),
			kgo.MaxProduceRequestsInflightPerBroker(o.intSetting("max.in.flight.requests.per.connection", 5, 1, 1000)))
	}
	return all
}

// ConsumerOpts returns the fetch options. franz-go requires a maximum wait of at least 10 ms.
func (o *Options) ConsumerOpts() []kgo.Opt {
	return []kgo.Opt{
		kgo.FetchMinBytes(int32(o.intSetting("fetch.min.bytes", 1, 0, MaxBytes))),
		kgo.FetchMaxBytes(int32(o.intSetting("fetch.max.bytes", 50<<20, 1, MaxBytes))),
		kgo.FetchMaxPartitionBytes(int32(o.intSetting("max.partition.fetch.bytes", 1<<20, 1, MaxBytes))),
		kgo.FetchMaxWait(max(o.durationSetting("fetch.max.wait.ms", 500, 0, math.MaxInt32), 10*time.Millisecond)),
		kgo.FetchIsolationLevel(enumSetting(o, "isolation.level", "read_uncommitted", map[string]kgo.IsolationLevel{
			"read_uncommitted": kgo.ReadUncommitted(), "read_committed": kgo.ReadCommitted(),
		})),
		kgo.Rack(o.Get("client.rack")),
	}
}

// GroupOpts returns the options for a consumer group member.
func (o *Options) GroupOpts(group string) []kgo.Opt {
	all := append(o.ConsumerOpts(), kgo.ConsumerGroup(group),
		kgo.ConsumeResetOffset(enumSetting(o, "auto.offset.reset", "latest", map[string]kgo.Offset{
			"earliest": kgo.NewOffset().AtStart(), "latest": kgo.NewOffset().AtEnd(),
			"none": kgo.NewOffset().AtCommitted(),
		})))
	if id := o.Get("group.instance.id"); id != "" {
		all = append(all, kgo.InstanceID(id))
	}

	if enumSetting(o, "group.protocol", "classic", map[string]bool{"classic": false, "consumer": true}) {
		return append(all, kgo.ServerSideBalancer(),
			kgo.Balancers(enumSetting(o, "group.remote.assignor", "uniform", map[string]kgo.GroupBalancer{
				"uniform": kgo.StickyBalancer(), "range": kgo.RangeBalancer(),
			})))
	}

	const classPrefix = "org.apache.kafka.clients.consumer."
	session := o.durationSetting("session.timeout.ms", 45_000, 100, math.MaxInt32)
	return append(all, kgo.SessionTimeout(session),
		kgo.HeartbeatInterval(min(o.durationSetting("heartbeat.interval.ms", 3000, 1, math.MaxInt32), session)),
		kgo.Balancers(enumSetting(o, "partition.assignment.strategy", classPrefix+"RangeAssignor",
			map[string]kgo.GroupBalancer{
				classPrefix + "RangeAssignor":             kgo.RangeBalancer(),
				classPrefix + "RoundRobinAssignor":        kgo.RoundRobinBalancer(),
				classPrefix + "StickyAssignor":            kgo.StickyBalancer(),
				classPrefix + "CooperativeStickyAssignor": kgo.CooperativeStickyBalancer(),
			})))
}
