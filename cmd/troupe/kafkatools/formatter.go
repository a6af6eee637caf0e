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
	p := &recordFormatter{parts: map[string]bool{"value": true}, literals: defaultLiterals()}
	for name, value := range set {
		part, shown := strings.CutPrefix(name, "print.")
		_, isLiteral := p.literals[name]
		switch {
		case shown && slices.Contains(printableFields, part):
			p.parts[part] = strings.EqualFold(strings.TrimSpace(value), "true")
		case isLiteral:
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
func (f *recordFormatter) formatRecord(r *kgo.Record) []byte {
	var shown []string
	for _, part := range printableFields {
		if f.parts[part] {
			shown = append(shown, f.formatField(r, part))
		}
	}

	if shown == nil {
		return nil
	}
	return []byte(strings.Join(shown, f.literals["key.separator"]) + f.literals["line.separator"])
}

func (f *recordFormatter) formatField(r *kgo.Record, part string) string {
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
		return f.formatHeaders(r)
	case "key":
		return f.formatBytes(r.Key)
	}
	return f.formatBytes(r.Value)
}

func (f *recordFormatter) formatHeaders(r *kgo.Record) string {
	var all []string
	for _, h := range r.Headers {
		all = append(all, h.Key+":"+f.formatBytes(h.Value))
	}
	if all == nil {
		return "NO_HEADERS"
	}
	return strings.Join(all, f.literals["headers.separator"])
}

func (f *recordFormatter) formatBytes(b []byte) string {
	if b == nil {
		return f.literals["null.literal"]
	}
	return string(b)
}
