package kafkatools

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// printed is how kafka-console-consumer prints a record.
type printed struct {
	parts map[string]bool   // those that are shown, by what follows "print." in the properties
	texts map[string]string // what stands between them, or for nothing, by the name of its property
}

// parts are what can be shown of a record, in this order.
var parts = []string{"timestamp", "partition", "offset", "delivery", "epoch", "headers", "key", "value"}

// texts are as no property says otherwise.
func texts() map[string]string {
	return map[string]string{"key.separator": "\t", "line.separator": "\n", "headers.separator": ",", "null.literal": "null"}
}

// asItIs prints the bytes of a record, which is what is done here.
const asItIs = "org.apache.kafka.common.serialization.StringDeserializer"

var deserializers = []string{"key.deserializer", "value.deserializer", "headers.deserializer"}

// printedBy reads the properties.
func printedBy(set map[string]string) (*printed, error) {
	p := &printed{map[string]bool{"value": true}, texts()}
	for name, value := range set {
		part, shown := strings.CutPrefix(name, "print.")
		_, text := p.texts[name]
		switch {
		case shown && slices.Contains(parts, part):
			p.parts[part] = strings.EqualFold(strings.TrimSpace(value), "true")
		case text:
			p.texts[name] = value
		case !slices.Contains(deserializers, name):
			return nil, fmt.Errorf("--formatter-property: %s is not known here (`troupe consume --format` prints anything)", name)
		case value != asItIs:
			return nil, fmt.Errorf("%s: only StringDeserializer is known here, not %s (`troupe consume` reads Avro and Protobuf, too)", name, value)
		}
	}
	return p, nil
}

// line is a record as Kafka's script prints it.
func (p *printed) line(r *kgo.Record) []byte {
	var shown []string
	for _, part := range parts {
		if p.parts[part] {
			shown = append(shown, p.part(r, part))
		}
	}
	if shown == nil {
		return nil
	}
	return []byte(strings.Join(shown, p.texts["key.separator"]) + p.texts["line.separator"])
}

func (p *printed) part(r *kgo.Record, part string) string {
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
		return "Delivery:NOT_PRESENT" // only share groups count them
	case "epoch":
		return fmt.Sprintf("Epoch:%d", r.LeaderEpoch)
	case "headers":
		return p.headers(r)
	case "key":
		return p.text(r.Key)
	}
	return p.text(r.Value)
}

func (p *printed) headers(r *kgo.Record) string {
	var all []string
	for _, h := range r.Headers {
		all = append(all, h.Key+":"+p.text(h.Value))
	}
	if all == nil {
		return "NO_HEADERS"
	}
	return strings.Join(all, p.texts["headers.separator"])
}

func (p *printed) text(b []byte) string {
	if b == nil {
		return p.texts["null.literal"]
	}
	return string(b)
}
