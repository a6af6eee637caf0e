package configdef

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// quantity defines the units of a duration or a size.
type quantity struct {
	factors map[string]int64 // multiples of the smallest unit
	help    string
}

const (
	secondMS = 1000
	minuteMS = 60 * secondMS
	hourMS   = 60 * minuteMS
	dayMS    = 24 * hourMS
)

// Units are case-sensitive, and those with two common meanings are absent: M can be a minute or a
// month, and GB can be 10^9 or 2^30 bytes. A wrong guess at a retention limit would delete records.
var (
	durationUnits = quantity{
		factors: map[string]int64{"ms": 1, "s": secondMS, "m": minuteMS, "h": hourMS, "d": dayMS, "w": 7 * dayMS},
		help:    "ms, s, m (minutes), h, d or w, as in 7d or 1h30m",
	}
	sizeUnits = quantity{
		factors: map[string]int64{"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40},
		help:    "B, KiB, MiB, GiB or TiB, as in 10GiB",
	}
)

// baseUnit is the unit of a setting's plain number.
type baseUnit struct {
	quantity
	name   string
	factor int64
}

// baseUnitOf derives a setting's unit from its name, so that it also covers quotas and the settings
// that only another broker knows.
func baseUnitOf(name string) (baseUnit, bool) {
	words := strings.Split(name, ".")
	switch last := words[len(words)-1]; {
	case last == "ms":
		return baseUnit{quantity: durationUnits, name: "milliseconds", factor: 1}, true
	case last == "seconds":
		return baseUnit{quantity: durationUnits, name: last, factor: secondMS}, true
	case last == "minutes":
		return baseUnit{quantity: durationUnits, name: last, factor: minuteMS}, true
	case last == "hours":
		return baseUnit{quantity: durationUnits, name: last, factor: hourMS}, true
	case slices.Contains(words, "bytes"), strings.HasSuffix(name, "_byte_rate"):
		return baseUnit{quantity: sizeUnits, name: "bytes", factor: 1}, true
	}
	return baseUnit{}, false
}

var (
	startsWithNumber = regexp.MustCompile(`^[+-]?\.?\d`)
	leadingTerm      = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,20})?) ?([A-Za-z]+) ?`)
)

// ConvertUnits converts a value with units, such as 7d or 10GiB, to the plain number that a broker
// expects for the named setting or quota. It returns other values unchanged, for the broker to
// validate.
//
// Only Troupe's own tools call it. The protocol and Kafka's scripts reject units, as Kafka does.
func ConvertUnits(name, text string) (string, error) {
	base, acceptsUnits := baseUnitOf(name)
	trimmed := Trim(text)
	_, notNumber := strconv.ParseFloat(trimmed, 64)
	if !acceptsUnits || notNumber == nil || !startsWithNumber.MatchString(trimmed) {
		return text, nil
	}

	n, err := base.parse(trimmed, maxValueOf(name))
	if err != nil {
		return "", fmt.Errorf("invalid value %q for %s: %w", text, name, err)
	}
	return strconv.FormatInt(n, 10), nil
}

// maxValueOf returns the largest number that the setting's type can hold.
func maxValueOf(name string) int64 {
	s := cmp.Or(Topic(name), Broker(name), Group(name), ClientMetrics(name))
	if s != nil && s.Type == kmsg.ConfigTypeInt {
		return math.MaxInt32
	}
	return math.MaxInt64
}

// parse returns the exact sum of the terms in text, as a multiple of b.
func (b baseUnit) parse(text string, maxValue int64) (int64, error) {
	if strings.HasPrefix(text, "-") {
		return 0, errors.New("a negative value cannot have a unit; where -1 means unlimited, write -1")
	}

	sum := new(big.Rat)
	previousFactor := int64(math.MaxInt64)
	for text != "" {
		term := leadingTerm.FindStringSubmatch(text)
		if term == nil {
			return 0, fmt.Errorf("expected a number of %s, or a number with the unit %s", b.name, b.help)
		}
		factor, known := b.factors[term[2]]
		if !known {
			return 0, fmt.Errorf("the unit %q is unknown or ambiguous; use %s", term[2], b.help)
		}
		if factor >= previousFactor {
			return 0, errors.New("list each unit once, from the largest to the smallest")
		}

		amount, _ := new(big.Rat).SetString(term[1]) // leadingTerm matches only valid numbers.
		sum.Add(sum, amount.Mul(amount, big.NewRat(factor, b.factor)))
		previousFactor = factor
		text = text[len(term[0]):]
	}

	if !sum.IsInt() {
		return 0, fmt.Errorf("it is not a whole number of %s", b.name)
	}
	if sum.Num().Cmp(big.NewInt(maxValue)) > 0 {
		return 0, fmt.Errorf("it exceeds the maximum of %d %s", maxValue, b.name)
	}
	return sum.Num().Int64(), nil
}
