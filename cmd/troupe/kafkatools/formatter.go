package kafkatools

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// recordFormatter formats records for kafka-console-consumer.
type recordFormatter struct {
	parts    map[string]bool   // enabled fields, keyed by the suffix of their print.* property
	literals map[string]string // separators and the null literal, by property name
}

// printableFields lists the record fields in output order.
var printableFields = []string{"timestamp", "partition", "offset", "delivery", "epoch", "headers", "key", "value"}

// defaultLiterals returns Kafka's default separators and null literal.
func defaultLiterals() map[string]string {
	return map[string]string{
		"key.separator":     "\t",
		"line.separator":    "\n",
		"headers.separator": ",",
		"null.literal":      "null",
	}
}

// stringDeserializer is the only supported deserializer. It prints bytes unchanged.
const stringDeserializer = "org.apache.kafka.common.serialization.StringDeserializer"

var deserializers = []string{"key.deserializer", "value.deserializer", "headers.deserializer"}

// newRecordFormatter builds a formatter from the formatter properties.
func newRecordFormatter(set map[string]string) (*recordFormatter, error) {
	p := &recordFormatter{map[string]bool{"value": true}, defaultLiterals()}
	for name, value := range set {
		part, shown := strings.CutPrefix(name, "print.")
		_, text := p.literals[name]
		switch {
		case shown && slices.Contains(printableFields, part):
			p.parts[part] = strings.EqualFold(strings.TrimSpace(value), "true")
		case text:
			p.literals[name] = value
		case !slices.Contains(deserializers, name):
			return nil, fmt.Errorf(
				"--formatter-property: %s is not supported; use `troupe consume --format` for other output formats",
				name)
		case value != stringDeserializer:
			return nil, fmt.Errorf(
				"%s: only StringDeserializer is supported, got %s; use `troupe consume` for Avro and Protobuf",
				name, value)
		}
	}
	return p, nil
}

// formatRecord returns r as Kafka's script prints it.
func (p *recordFormatter) formatRecord(r *kgo.Record) []byte {
	var shown []string
	for _, part := range printableFields {
		if p.parts[part] {
			shown = append(shown, p.formatField(r, part))
		}
	}
	if shown == nil {
		return nil
	}
	return []byte(strings.Join(shown, p.literals["key.separator"]) + p.literals["line.separator"])
}

func (p *recordFormatter) formatField(r *kgo.Record, part string) string {
	switch part {
	case "timestamp":
		kind := "CreateTime:"
		if r.Attrs.TimestampType() == 1 {
			kind = "LogAppendTime:"
		}
		return kind + strconv.FormatInt(r.Timestamp.UnixMilli(), 10)
	case "partition":
		return fmt.Sprintf("Partition:%d", r.Partition)
	case "offset":
		return fmt.Sprintf("Offset:%d", r.Offset)
	case "delivery":
		return "Delivery:NOT_PRESENT" // only share groups have delivery counts
	case "epoch":
		return fmt.Sprintf("Epoch:%d", r.LeaderEpoch)
	case "headers":
		return p.formatHeaders(r)
	case "key":
		return p.formatBytes(r.Key)
	}
	return p.formatBytes(r.Value)
}

func (p *recordFormatter) formatHeaders(r *kgo.Record) string {
	var all []string
	for _, h := range r.Headers {
		all = append(all, h.Key+":"+p.formatBytes(h.Value))
	}
	if all == nil {
		return "NO_HEADERS"
	}
	return strings.Join(all, p.literals["headers.separator"])
}

func (p *recordFormatter) formatBytes(b []byte) string {
	if b == nil {
		return p.literals["null.literal"]
	}
	return string(b)
}
