package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Connect connects to a cluster as the commands do, once a broker has answered. Brokers are
// host:port with commas; "" are those of the variables and the profile. What set says, as
// name=value, wins over both.
func Connect(ctx context.Context, version, brokers string, set []string, more ...kgo.Opt) (*kgo.Client, error) {
	return (&Tool{Version: version, brokers: brokers, set: set}).dial(ctx, more...)
}

// Record is a record as it is written to out: a terminal obeys nothing in it.
func Record(out io.Writer, text []byte) []byte {
	if Terminal(out) {
		return ForTerminal(text)
	}
	return text
}

// shownBytes is how much of a record a terminal gets, unless --raw.
const shownBytes = 16 << 10

// ForTerminal is a record's text as Inert has it, and of a very long one the beginning.
func ForTerminal(b []byte) []byte {
	cut := ""
	if len(b) > shownBytes {
		b, cut = b[:shownBytes], fmt.Sprintf("… (%d bytes; --raw shows all)\n", len(b))
	}
	return append(Inert(b), cut...)
}

// Inert is a text without what a terminal would obey: control characters are shown by their codes,
// but for tabs and ends of lines.
func Inert(b []byte) []byte {
	out := make([]byte, 0, len(b))
	for len(b) > 0 {
		r, n := utf8.DecodeRune(b)
		if r == '\n' || r == '\t' || strconv.IsPrint(r) && (r != utf8.RuneError || n > 1) {
			out = append(out, b[:n]...)
		} else {
			for _, c := range b[:n] {
				out = fmt.Appendf(out, `\x%02x`, c)
			}
		}
		b = b[n:]
	}
	return out
}
