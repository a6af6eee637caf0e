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

// Options makes options of ours of a Java client's settings, and with Java's defaults: what is
// measured is to be what was asked for. It remembers which settings were read, and what was wrong.
type Options struct {
	Settings
	read      map[string]bool
	overruled []string // settings, each with what counts in its place
	wrong     error
}

// Options are those of the file and the flags.
func (s *Client) Options() (*Options, error) {
	set, err := s.Settings()
	if err != nil {
		return nil, err
	}
	o := &Options{Settings: set, read: map[string]bool{serversName: true}}
	if s.Servers != "" {
		o.Overrule(serversName, s.Servers, "--bootstrap-server")
	}
	return o, nil
}

// Overrule sets what Kafka's script sets whatever the user has: by is a flag, or the script itself.
// Check tells of a value that was another.
func (o *Options) Overrule(name, value, by string) {
	if was := o.Text(name); was != "" && was != value {
		o.overruled = append(o.overruled, fmt.Sprintf("%s (%s sets it to %s)", name, by, value))
	}
	o.Settings[name] = value
}

// Default sets what is not set.
func (o *Options) Default(name, value string) { o.Settings[name] = cmp.Or(o.Settings[name], value) }

// Text is a setting; "" if it is not set.
func (o *Options) Text(name string) string {
	o.read[name] = true
	return strings.TrimSpace(o.Settings[name])
}

func (o *Options) number(name string, usual, least, most int) int {
	text := o.Text(name)
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		o.wrong = errors.Join(o.wrong, fmt.Errorf("%s is %d to %d, not %q", name, least, most, text))
		return usual
	}
	return n
}

func (o *Options) millis(name string, usual, least, most int) time.Duration {
	return time.Duration(o.number(name, usual, least, most)) * time.Millisecond
}

// choice is what a setting means that is one of some words.
func choice[T any](o *Options, name, usual string, all map[string]T) T {
	text := cmp.Or(o.Text(name), usual)
	for word, meant := range all {
		if strings.EqualFold(word, text) {
			return meant
		}
	}
	o.wrong = errors.Join(o.wrong, fmt.Errorf("%s is one of %s, not %q", name, strings.Join(slices.Sorted(maps.Keys(all)), ", "), text))
	return all[usual]
}

// Check tells what is wrong with the settings that were read, and names those without effect.
func (o *Options) Check(notes io.Writer) error {
	if o.wrong != nil {
		return cli.UsageError(o.wrong)
	}
	unread := slices.DeleteFunc(slices.Sorted(maps.Keys(o.Settings)), func(name string) bool {
		return o.read[name] || slices.Contains(connectionProperties, name) || strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.")
	})
	if unread = append(unread, o.overruled...); len(unread) > 0 {
		fmt.Fprintf(notes, "without effect here: %s\n", cli.Sanitize(strings.Join(unread, ", ")))
	}
	return nil
}

// MostBytes bounds what is written or read at once.
const MostBytes = 64 << 20

// Delivery is how long a record may take to be acknowledged.
func (o *Options) Delivery() time.Duration {
	return o.millis("delivery.timeout.ms", 120_000, 1000, math.MaxInt32)
}

// Blocking is how long a producer waits for its topic.
func (o *Options) Blocking() time.Duration { return o.millis("max.block.ms", 60_000, 0, math.MaxInt32) }

// Producer are the options of a producer whose records have up to so many bytes.
func (o *Options) Producer(largest int) []kgo.Opt {
	// Java's client gives a record that is larger than batch.size a batch of its own. Ours refuses it.
	const heads = 128 // of a batch and a record
	batch := max(o.number("batch.size", 16<<10, 0, MostBytes), largest+heads, 512)
	batch = min(batch, o.number("max.request.size", 1<<20, 512, MostBytes))
	return append(o.acknowledged(),
		kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(60), // ten a second, while it is made
		kgo.ProducerBatchMaxBytes(int32(batch)),
		kgo.ProducerLinger(o.millis("linger.ms", 5, 0, 60_000)),
		kgo.MaxBufferedBytes(o.number("buffer.memory", 32<<20, 1, math.MaxInt32)), kgo.MaxBufferedRecords(1<<20),
		kgo.RecordDeliveryTimeout(o.Delivery()),
		kgo.ProduceRequestTimeout(o.millis("request.timeout.ms", 30_000, 100, math.MaxInt32)),
		kgo.ProducerBatchCompression(choice(o, "compression.type", "none", codecs)))
}

// codecs have levels at which they shrink letters that do not repeat, as those of Java
// do. At their usual ones the records of a measurement would go uncompressed.
var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
	"gzip": kgo.GzipCompression().WithLevel(7), "zstd": kgo.ZstdCompression().WithLevel(3),
}

// acknowledged says when a record counts as written, and whether it is so only once.
func (o *Options) acknowledged() []kgo.Opt {
	acks := choice(o, "acks", "all", map[string]kgo.Acks{"all": kgo.AllISRAcks(), "-1": kgo.AllISRAcks(), "1": kgo.LeaderAck(), "0": kgo.NoAck()})
	retries := o.number("retries", math.MaxInt32, 0, math.MaxInt32)
	may := acks == kgo.AllISRAcks() && retries > 0
	once := choice(o, "enable.idempotence", strconv.FormatBool(may), map[string]bool{"true": true, "false": false})
	id := o.Text("transactional.id")
	all := []kgo.Opt{kgo.RequiredAcks(acks), kgo.RecordRetries(retries)}
	switch {
	case once && !may, id != "" && !once:
		o.wrong = errors.Join(o.wrong, errors.New("transactions need enable.idempotence, and that needs acks=all and retries"))
	case id != "":
		all = append(all, kgo.TransactionalID(id), kgo.TransactionTimeout(o.millis("transaction.timeout.ms", 60_000, 1, math.MaxInt32)))
	case once:
		all = append(all, kgo.AllowIdempotentProduceCancellation()) // else it waits for ever
	default:
		all = append(all, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(o.number("max.in.flight.requests.per.connection", 5, 1, 1000)))
	}
	return all
}

// Consumer are the options of who fetches. Our client waits 10 ms for records at least.
func (o *Options) Consumer() []kgo.Opt {
	return []kgo.Opt{
		kgo.FetchMinBytes(int32(o.number("fetch.min.bytes", 1, 0, MostBytes))),
		kgo.FetchMaxBytes(int32(o.number("fetch.max.bytes", 50<<20, 1, MostBytes))),
		kgo.FetchMaxPartitionBytes(int32(o.number("max.partition.fetch.bytes", 1<<20, 1, MostBytes))),
		kgo.FetchMaxWait(max(o.millis("fetch.max.wait.ms", 500, 0, math.MaxInt32), 10*time.Millisecond)),
		kgo.FetchIsolationLevel(choice(o, "isolation.level", "read_uncommitted", map[string]kgo.IsolationLevel{"read_uncommitted": kgo.ReadUncommitted(), "read_committed": kgo.ReadCommitted()})),
		kgo.Rack(o.Text("client.rack")),
	}
}

// Member are the options of a consumer in a group.
func (o *Options) Member(group string) []kgo.Opt {
	all := append(o.Consumer(), kgo.ConsumerGroup(group), kgo.ConsumeResetOffset(choice(o, "auto.offset.reset", "latest", map[string]kgo.Offset{
		"earliest": kgo.NewOffset().AtStart(), "latest": kgo.NewOffset().AtEnd(), "none": kgo.NewOffset().AtCommitted(),
	})))
	if id := o.Text("group.instance.id"); id != "" {
		all = append(all, kgo.InstanceID(id))
	}
	if choice(o, "group.protocol", "classic", map[string]bool{"classic": false, "consumer": true}) {
		return append(all, kgo.ServerSideBalancer(), kgo.Balancers(choice(o, "group.remote.assignor", "uniform", map[string]kgo.GroupBalancer{
			"uniform": kgo.StickyBalancer(), "range": kgo.RangeBalancer(),
		})))
	}
	const of = "org.apache.kafka.clients.consumer."
	session := o.millis("session.timeout.ms", 45_000, 100, math.MaxInt32)
	return append(all, kgo.SessionTimeout(session), kgo.HeartbeatInterval(min(o.millis("heartbeat.interval.ms", 3000, 1, math.MaxInt32), session)),
		kgo.Balancers(choice(o, "partition.assignment.strategy", of+"RangeAssignor", map[string]kgo.GroupBalancer{
			of + "RangeAssignor": kgo.RangeBalancer(), of + "RoundRobinAssignor": kgo.RoundRobinBalancer(),
			of + "StickyAssignor": kgo.StickyBalancer(), of + "CooperativeStickyAssignor": kgo.CooperativeStickyBalancer(),
		})))
}
