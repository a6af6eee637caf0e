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

// Size is a number of bytes, or traffic.Unknown. Text output has a unit.
type Size int64

func (n Size) String() string { return formatFigure(int64(n), diagnosis.Size) }

// MarshalJSON implements json.Marshaler.
func (n Size) MarshalJSON() ([]byte, error) { return marshalFigure(int64(n)), nil }

// SizeChange is a difference of sizes, which can be negative. Text output has a unit.
type SizeChange int64

func (n SizeChange) String() string { return IfElse(n < 0, "-", "") + Size(max(n, -n)).String() }

// Seconds is a duration, or traffic.Unknown. Text output has a unit.
type Seconds int64

func (n Seconds) String() string {
	return formatFigure(int64(n), func(n int64) string { return diagnosis.Duration(float64(n)) })
}

// MarshalJSON implements json.Marshaler.
func (n Seconds) MarshalJSON() ([]byte, error) { return marshalFigure(int64(n)), nil }

// formatFigure returns a table cell without spaces, so that scripts can split the columns.
func formatFigure(n int64, format func(int64) string) string {
	if n == traffic.Unknown {
		return ""
	}
	return strings.ReplaceAll(format(n), " ", "")
}

func marshalFigure(n int64) []byte {
	if n == traffic.Unknown {
		return []byte("null")
	}
	return strconv.AppendInt(nil, n, 10)
}

// withoutUnit returns the number of a known Size, SizeChange or Seconds, and any other value
// unchanged.
func withoutUnit(v any) any {
	var n int64
	switch v := v.(type) {
	case Size:
		n = int64(v)
	case Seconds:
		n = int64(v)
	case *SizeChange:
		return (*int64)(v)
	default:
		return v
	}
	return IfElse(n == traffic.Unknown, "", strconv.FormatInt(n, 10))
}

// RoundRate rounds a rate to one decimal place. It returns nil if the rate is unknown.
func RoundRate(perSecond float64) *float64 {
	if perSecond < 0 {
		return nil
	}
	return new(math.Round(10*perSecond) / 10)
}
