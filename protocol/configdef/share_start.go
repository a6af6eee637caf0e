package configdef

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol"
)

// shareStart is the setting that says where a share group begins.
const shareStart = "share.auto.offset.reset"

// byDuration is what stands in front of a duration there.
const byDuration = "by_duration:"

// iso8601 is a duration in days, hours, minutes and seconds (PnDTnHnMn.nS).
var iso8601 = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,9})?)S)?)?$`)

// duration reads one as ISO 8601 writes it. The longest that there is stands for longer ones.
func duration(text string) (time.Duration, bool) {
	parts := iso8601.FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return 0, false
	}
	seconds := 0.0
	for i, each := range []float64{24 * 60 * 60, 60 * 60, 60, 1} {
		n, _ := strconv.ParseFloat(parts[i+1], 64) // "" is 0
		seconds += n * each
	}
	if seconds >= math.MaxInt64/float64(time.Second) {
		return math.MaxInt64, true
	}
	return time.Duration(seconds * float64(time.Second)), true
}

// StartsByTime reports whether a change has a share group begin some time ago.
func StartsByTime(set map[string]*string) bool {
	value := set[shareStart]
	return value != nil && strings.HasPrefix(*value, byDuration)
}

// refineShareStart parses share.auto.offset.reset for Value.ShareStart.
func refineShareStart(v Value) (Value, *protocol.Error) {
	if v.text == "earliest" || v.text == "latest" {
		return v, nil
	}
	text, hasPrefix := strings.CutPrefix(v.text, byDuration)
	ago, ok := duration(strings.ToUpper(text))
	if !hasPrefix || !ok {
		return Value{}, v.invalid("Value must be latest, earliest, or by_duration:PnDTnHnMn.nS")
	}
	v.number = int64(ago)
	return v, nil
}
