package console

import (
	"strings"
	"testing"
)

func TestDiffLines(t *testing.T) {
	long := strings.Repeat("x\n", 2*maxDiffLines)
	for _, test := range []struct{ before, after, want string }{
		{"a\nb", "a\nb", ""},
		{"a\nb\nc", "a\nx\nc\nd", " a-b+x c+d"},
		{long + "a\n" + long, long + "b\n" + long, " x x x x x-a+b x x x x x"},
		{"a", long, " The changed region is too large to compare."},
	} {
		var got strings.Builder
		for _, line := range diffLines(test.before, test.after) {
			got.WriteString(line.Change + line.Text)
		}
		if got.String() != test.want {
			t.Errorf("got %q, want %q", got.String(), test.want)
		}
	}
}
