package jsonschema

import (
	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

const (
	maxNumberLength = 1000
	maxExponent     = 1000
)

var errNumberLimit = fmt.Errorf("number exceeds the limit of %d characters or an exponent of ±%d",
	maxNumberLength, maxExponent)

// decimal is the exact number sign × digits × 10^exponent. The digits have no leading or trailing
// zeros, so each number has one representation. The zero value is 0.
type decimal struct {
	sign     int
	digits   string
	exponent int64
}

// parseDecimal converts a valid JSON number.
func parseDecimal(s string) decimal {
	d := decimal{sign: 1}
	if s[0] == '-' {
		d.sign = -1
		s = s[1:]
	}
	if i := max(strings.IndexByte(s, 'e'), strings.IndexByte(s, 'E')); i >= 0 {
		d.exponent, _ = strconv.ParseInt(s[i+1:], 10, 32) // saturates on overflow
		s = s[:i]
	}

	whole, fraction, _ := strings.Cut(s, ".")
	s = strings.TrimLeft(whole+fraction, "0")
	if s == "" {
		return decimal{}
	}
	d.digits = strings.TrimRight(s, "0")
	d.exponent += int64(len(s) - len(d.digits) - len(fraction))
	return d
}

func (d decimal) compare(other decimal) int {
	if d.sign != other.sign {
		return cmp.Compare(d.sign, other.sign)
	}

	magnitude := d.exponent + int64(len(d.digits))
	otherMagnitude := other.exponent + int64(len(other.digits))
	return d.sign * cmp.Or(cmp.Compare(magnitude, otherMagnitude), strings.Compare(d.digits, other.digits))
}

// isMultipleOf reports whether d divided by divisor is an integer.
func (d decimal) isMultipleOf(divisor decimal, b *budget) bool {
	if d.sign == 0 {
		return true
	}
	if divisor.sign == 0 || d.exponent < divisor.exponent {
		return false
	}
	if !b.spend(32 + 2*len(d.digits) + 8*len(divisor.digits)) {
		return false
	}

	// A divisor has fewer than four factors of 2 or 5 per digit, so further zeros have no effect.
	zeros := min(int(d.exponent-divisor.exponent), 4*len(divisor.digits))
	var x, y big.Int
	x.SetString(d.digits+strings.Repeat("0", zeros), 10)
	y.SetString(divisor.digits, 10)
	return x.Rem(&x, &y).Sign() == 0
}
