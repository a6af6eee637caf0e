package records

import (
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestParseRange(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000).UTC()
	hour := now.Add(-time.Hour).UnixMilli()
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC).UnixMilli()
	end := &Position{'e', 0}
	for s, want := range map[string]struct {
		from Position
		to   *Position
	}{
		"start":                {Position{'s', 0}, nil},
		"9223372036854775807":  {Position{'o', 1<<63 - 1}, nil},
		"+3":                   {Position{'s', 3}, nil},
		"-3":                   {Position{'e', -3}, nil},
		"3:7":                  {Position{'o', 3}, &Position{'o', 7}},
		":end":                 {Position{'s', 0}, end},
		"@1h":                  {Position{'t', hour}, nil},
		"@-1h:end":             {Position{'t', hour}, end},
		"@1h:0s":               {Position{'t', hour}, &Position{'t', now.UnixMilli()}},
		"@2026-01-31T12:00:00": {Position{'t', noon}, nil},
		"@2026-01-31T12:00:00Z:2026-01-31T12:00:01Z": {Position{'t', noon}, &Position{'t', noon + 1000}},
		"@1769860800000:@1769860801000":              {Position{'t', noon}, &Position{'t', noon + 1000}},
	} {
		from, to, err := parseRange(s, now)
		if err != nil || from != want.from || (to == nil) != (want.to == nil) || to != nil && *to != *want.to {
			t.Errorf("parseRange(%q): unexpected result %v to %v, error %v", s, from, to, err)
		}
	}
	for _, s := range []string{"", "soon", "@", "@soon", "1:soon", "9223372036854775808", "1:2:3"} {
		if from, to, err := parseRange(s, now); err == nil {
			t.Errorf("parseRange(%q) = %v to %v, want an error", s, from, to)
		}
	}
}

// The last line is terminated even if the input has no trailing newline.
func TestTrailingNewlineReader(t *testing.T) {
	for in, want := range map[string]string{"": "", "a": "a\n", "a\n": "a\n", "a\n\n": "a\n\n", "a\x00": "a\x00\n"} {
		if got, err := io.ReadAll(&trailingNewlineReader{in: strings.NewReader(in)}); err != nil ||
			string(got) != want {
			t.Errorf("%q is read as %q, %v", in, got, err)
		}
	}
}

func TestLineSource(t *testing.T) {
	big := strings.Repeat("x", 1<<20)
	next := newLineSource(strings.NewReader("a\r\n\n" + big))
	first := "a\r"
	if runtime.GOOS == "windows" {
		first = "a"
	}
	for _, want := range []string{first, "", big} {
		if r, err := next(); err != nil || r.Value == nil || string(r.Value) != want {
			t.Fatalf("%.20q, %v, want %.20q", r.Value, err, want)
		}
	}
	if _, err := next(); err != io.EOF {
		t.Error(err)
	}
	if _, err := newLineSource(strings.NewReader(strings.Repeat("x", maxRecordBytes+1)))(); err == nil ||
		!strings.Contains(err.Error(), "60 MiB") {
		t.Error(err)
	}
}

// Only LEADER_NOT_AVAILABLE, as returned for new partitions, causes a retry.
func TestHasLeaderlessPartition(t *testing.T) {
	withErr := func(err error) kadm.ListedOffsets {
		return kadm.ListedOffsets{"t": {0: {Topic: "t", Err: err}}}
	}
	for _, c := range []struct {
		starts, ends, err error
		want              bool
	}{
		{nil, nil, nil, false}, {kerr.LeaderNotAvailable, nil, nil, true}, {nil, kerr.LeaderNotAvailable, nil, true},
		{nil, nil, kerr.LeaderNotAvailable, true}, {kerr.TopicAuthorizationFailed, nil, nil, false},
	} {
		if got := (Bounds{withErr(c.starts), withErr(c.ends)}).hasLeaderlessPartition(c.err); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
