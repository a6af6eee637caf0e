package jsonschema

import (
	"regexp"
	"strings"
	"testing"
)

func TestLeadingRepeatCostIsIndependentOfMaximum(t *testing.T) {
	const stepsPerByte = 16
	long := strings.Repeat("a", 2000)
	for _, source := range []string{
		`.{1,1000}$`, `(a{2,500})b`, `c|\w{0,900}b`, `^a{1,3}$`, `ca{1,3}b`, `(a{1,2}b){2,3}$`, `(^a|c){1,3}b`,
	} {
		p, err := compilePattern(source, new(budget(maxPatternCost)), new(budget))
		if err != nil {
			t.Fatal(err)
		}
		reference := regexp.MustCompile(source)
		for _, s := range []string{"", "b", "ab", "aaa", "aab", "acb", "caab", "abaab", long, long + "b"} {
			m := matcher{budget: budget(stepsPerByte * (len(s) + 1))}
			if got, want := m.matches(p, s), reference.MatchString(s); got != want || m.budget < 0 {
				t.Errorf("%s on %.10q: got %t with %d steps left, want %t", source, s, got, m.budget, want)
			}
		}
	}
}
