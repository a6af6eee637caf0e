package configdef

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// shareStart is the setting that says where a share group begins.
const shareStart = "share.auto.offset.reset"

// byDuration is what stands in front of a duration there.
const byDuration = "by_duration:"

// iso8601 is a duration in days, hours, minutes and seconds (PnDTnHnMn.nS).
var iso8601 = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,9})?)S)?)?$`)

// ShareStart reads where a share group begins in a partition that it has not read: with the log,
// with the first record of some time ago, or else behind the log. ok is false if it does not say.
func ShareStart(value string) (earliest bool, ago time.Duration, ok bool) {
	switch value {
	case "earliest":
		return true, 0, true
	case "latest":
		return false, 0, true
	}
	text, is := strings.CutPrefix(value, byDuration)
	if !is {
		return false, 0, false
	}
	ago, ok = duration(strings.ToUpper(text))
	return false, ago, ok
}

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

func checkShareStart(value string) *protocol.Error {
	if _, _, ok := ShareStart(value); !ok {
		return protocol.Errorf(kerr.InvalidConfig, "Invalid value %s for configuration %s: it is latest, earliest, or by_duration:PnDTnHnMn.nS", value, shareStart)
	}
	return nil
}
