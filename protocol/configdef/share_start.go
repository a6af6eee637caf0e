package configdef

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol"
)

// shareStart is the name of the setting for a share group's initial position.
const shareStart = "share.auto.offset.reset"

// byDuration is the prefix of duration values of shareStart.
const byDuration = "by_duration:"

// iso8601 is a duration in days, hours, minutes and seconds (PnDTnHnMn.nS).
var iso8601 = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,9})?)S)?)?$`)

// parseISODuration parses an ISO 8601 duration, saturating at the maximum time.Duration.
func parseISODuration(text string) (time.Duration, bool) {
	parts := iso8601.FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return 0, false
	}

	seconds := 0.0
	for i, unitSeconds := range []float64{24 * 60 * 60, 60 * 60, 60, 1} {
		n, _ := strconv.ParseFloat(parts[i+1], 64) // "" is 0
		seconds += n * unitSeconds
	}

	if seconds >= math.MaxInt64/float64(time.Second) {
		return math.MaxInt64, true
	}
	return time.Duration(seconds * float64(time.Second)), true
}

// refineShareStart parses share.auto.offset.reset for Value.ShareStart.
func refineShareStart(v Value) (Value, *protocol.Error) {
	if v.text == "earliest" || v.text == "latest" {
		return v, nil
	}

	text, hasPrefix := strings.CutPrefix(v.text, byDuration)
	ago, ok := parseISODuration(strings.ToUpper(text))
	if !hasPrefix || !ok {
		return Value{}, v.invalid("Value must be latest, earliest, or by_duration:PnDTnHnMn.nS")
	}
	v.number = int64(ago)
	return v, nil
}
