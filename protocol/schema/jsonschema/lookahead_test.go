package jsonschema

import (
	"strconv"
	"strings"
	"testing"
)

func TestLookahead(t *testing.T) {
	for _, tc := range []struct{ source, matching, others string }{
		{`^(?!\.)(?!.*\.\.)[a-z.]+@[a-z]+$`, "a.b@c", ".a@c a..b@c a"},
		{`^(?=.*\d)(?=.*[A-Z]).{4,}$`, "abC1 1Céé", "abc1 abCd C1"},
		{`a(?=b)`, "ab aab", "a ba acb"},
		{`^(?:(?!ab).)*$`, "ba acb", "ab cab"},
		{`^(?=a(?!b))..`, "ac aa", "ab ca a"},
		{`(?i)^(?!a)`, "b", "a A"},
		{`.(?=\b)-`, "a-", "--"},
		{`.(?!^)a`, "ba", "a"},
		{`^(?=a{1,3}b)`, "ab aaab", "aaaab"},
		{`^((?=a)|b)*a(?!)|^c(?=)`, "c", "a ba"},
	} {
		s := mustParse(t, `{"pattern":`+strconv.Quote(tc.source)+`}`)
		for text := range strings.FieldsSeq(tc.matching) {
			if err := s.Validate([]byte(strconv.Quote(text))); err != nil {
				t.Errorf("%s rejects %q: %v", tc.source, text, err)
			}
		}
		for text := range strings.FieldsSeq(tc.others) {
			err := s.Validate([]byte(strconv.Quote(text)))
			if err == nil || !strings.Contains(err.Error(), "does not match") {
				t.Errorf("%s with %q: got %v, want a mismatch", tc.source, text, err)
			}
		}
	}
}

// An exhausted budget ends the body without a match, which must not satisfy a negative lookahead.
func TestLookaheadIsChargedToStepLimit(t *testing.T) {
	s := mustParse(t, `{"pattern":"^(?!(?:(?!.*b).)*c)"}`)
	if err := s.ValidateWithin([]byte(`"`+strings.Repeat("a", 10_000)+`"`), 1_000_000); err != ErrStepLimit {
		t.Errorf("got %v, want the step limit", err)
	}
}
