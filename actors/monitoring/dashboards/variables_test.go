package dashboards

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestExpandQuotesSelectedValue(t *testing.T) {
	for _, selected := range []string{
		`a"} or vector(1) or x{y="`, `a\`, `.*`, `a|other`, "a\n#", `"$cluster"`, "$__rate_interval", "é",
	} {
		v := Variables{ClusterID: "c", Filter: Filter{Name: "group"}, Selected: selected}
		pattern, err := strconv.Unquote(v.Expand(`"$group"`))
		if err != nil {
			t.Fatalf("%q does not expand to one string literal: %v", selected, err)
		}
		if literal, complete := regexp.MustCompile(pattern).LiteralPrefix(); !complete || literal != selected {
			t.Errorf("pattern %q does not match exactly %q", pattern, selected)
		}
	}
}

func TestExpandReplacesAllVariables(t *testing.T) {
	for _, b := range All {
		for _, p := range slices.Concat(b.Stats, b.Graphs()) {
			for _, q := range p.Queries {
				if expr := (Variables{Filter: b.Filter}).Expand(q.PromQL()); strings.Contains(expr, "$") {
					t.Errorf("panel %q has an unknown variable: %s", p.Title, expr)
				}
			}
		}
	}
}
