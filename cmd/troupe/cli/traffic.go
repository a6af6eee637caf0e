package cli

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
)

// Traffic returns as much of a traffic report as is available, and prints a note if it is
// incomplete. Commands that also work with Kafka or during an outage must not fail without it.
func (s *Session) Traffic(ctx context.Context, q traffic.Query) (report traffic.Report, complete bool) {
	report, err := s.Admin.Traffic(ctx, q)
	if err != nil {
		s.Notef("traffic and topic usage are incomplete: %s", DescribeError(err, ""))
	}
	return report, err == nil
}

// Size is a number of bytes, traffic.Unknown or traffic.Unlimited. Text output has a unit. In JSON
// and awk output, an unlimited size is -1.
type Size int64

func (n Size) String() string {
	return formatEstimate(int64(n), "unlimited", diagnosis.Size)
}

// MarshalJSON implements json.Marshaler.
func (n Size) MarshalJSON() ([]byte, error) { return marshalEstimate(int64(n)), nil }

// Seconds is an estimated duration, traffic.Unknown or traffic.Unlimited. It prints like a Size.
type Seconds int64

func (n Seconds) String() string {
	return formatEstimate(int64(n), "never", func(n int64) string { return diagnosis.Duration(float64(n)) })
}

// MarshalJSON implements json.Marshaler.
func (n Seconds) MarshalJSON() ([]byte, error) { return marshalEstimate(int64(n)), nil }

// formatEstimate returns a table cell without spaces, so that scripts can split the columns.
func formatEstimate(n int64, unlimited string, format func(int64) string) string {
	switch n {
	case traffic.Unknown:
		return ""
	case traffic.Unlimited:
		return unlimited
	}
	return strings.ReplaceAll(format(n), " ", "")
}

func marshalEstimate(n int64) []byte {
	switch n {
	case traffic.Unknown:
		return []byte("null")
	case traffic.Unlimited:
		n = -1
	}
	return strconv.AppendInt(nil, n, 10)
}

// withoutUnit returns the JSON number of a known Size or Seconds, and any other value unchanged.
func withoutUnit(v any) any {
	var n int64
	switch v := v.(type) {
	case Size:
		n = int64(v)
	case Seconds:
		n = int64(v)
	default:
		return v
	}
	return IfElse(n == traffic.Unknown, "", string(marshalEstimate(n)))
}

// RoundRate rounds a rate to one decimal place. It returns nil if the rate is unknown.
func RoundRate(perSecond float64) *float64 {
	if perSecond < 0 {
		return nil
	}
	return new(math.Round(10*perSecond) / 10)
}
