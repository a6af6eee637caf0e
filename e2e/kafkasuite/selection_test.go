//go:build kafka && unix

package kafkasuite

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// areas groups tests for reporting. The first pattern that matches the qualified class name applies.
var areas = []struct {
	name  string
	class *regexp.Regexp
}{
	{"tools", regexp.MustCompile(`\.tools\.`)},
	{"security", regexp.MustCompile(`Auth|Sasl|Ssl|Scram|Token|Jaas`)},
	{"transactions", regexp.MustCompile(`Transaction|\.Txn|TxnRequest|TxnMarkers`)},
	{"share", regexp.MustCompile(`\.Share`)},
	{"groups", regexp.MustCompile(`Group|Heartbeat|Offset(Commit|Delete|Fetch)|ProtocolMigration`)},
	{"consumer", regexp.MustCompile(`Consumer|FetchFromFollower`)},
	{"producer", regexp.MustCompile(`ProducerSend|ProduceRequest|LogAppendTime`)},
	{"requests", regexp.MustCompile(`Request|ApiVersions|LogOffset`)},
	{"admin", regexp.MustCompile(`Admin|Config|Quota`)},
	{"other", regexp.MustCompile(``)},
}

func areaOf(test string) string {
	class := strings.TrimSuffix(test, path.Ext(test))
	for _, area := range areas {
		if area.class.MatchString(class) {
			return area.name
		}
	}
	panic("the last area must match every class")
}

// matches reports whether a pattern selects a test, named PACKAGE.CLASS.METHOD. A pattern is
// area:NAME or a sequence of whole name components, in which * matches any text.
func matches(pattern, test string) bool {
	if area, ok := strings.CutPrefix(pattern, "area:"); ok {
		return areaOf(test) == area
	}
	rest, found := "."+test+".", false
	for literal := range strings.SplitSeq("."+pattern+".", "*") {
		if _, rest, found = strings.Cut(rest, literal); !found {
			return false
		}
	}
	return true
}

func checkPattern(pattern string, catalog []string) error {
	if !slices.ContainsFunc(catalog, func(test string) bool { return matches(pattern, test) }) {
		return fmt.Errorf("pattern %q matches no test", pattern)
	}
	return nil
}

// contentLines returns the lines of text that are not blank or comments.
func contentLines(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		line = strings.TrimSpace(line)
		return line == "" || line[0] == '#'
	})
}

// selectTests returns the tests that match any selector. A selector is a pattern, or subset:NAME
// for the patterns in subsets/NAME.txt.
func selectTests(catalog, selectors []string) ([]string, error) {
	var patterns []string
	for _, text := range selectors {
		if name, ok := strings.CutPrefix(text, "subset:"); ok {
			content, err := os.ReadFile("subsets/" + name + ".txt")
			if err != nil {
				return nil, err
			}
			patterns = append(patterns, contentLines(string(content))...)
		} else {
			patterns = append(patterns, text)
		}
	}
	for _, pattern := range patterns {
		if err := checkPattern(pattern, catalog); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(catalog), func(test string) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, test) })
	}), nil
}

// exclusions is the content of exclusions.txt, which documents the format.
type exclusions struct {
	reasons      map[string]string // by test
	requirements []string          // patterns
}

var validReason = regexp.MustCompile(`^(internals|design): \S`)

func parseExclusions(text string, catalog []string) (exclusions, error) {
	x := exclusions{reasons: make(map[string]string)}
	reason := ""
	for _, line := range contentLines(text) {
		entry, indented := strings.CutPrefix(line, "  ")
		if !indented {
			reason = line
		}
		if !validReason.MatchString(reason) {
			return x, fmt.Errorf(`exclusion %q: the reason must start with "internals: " or "design: "`, line)
		}
		if requirement, ok := strings.CutPrefix(entry, "needs "); ok {
			x.requirements = append(x.requirements, requirement)
		} else if indented {
			tests, err := selectTests(catalog, []string{entry})
			if err != nil {
				return x, fmt.Errorf("stale exclusion: %w", err)
			}
			for _, test := range tests {
				x.reasons[test] = reason
			}
		}
	}
	return x, nil
}

// reason returns the reason for excluding a test by name, or "" if the test must run.
func (e exclusions) reason(test string) string { return e.reasons[test] }

// invocationStatus reclassifies a failure as excluded if its cause is a listed requirement.
func (e exclusions) invocationStatus(i invocation) status {
	for _, pattern := range e.requirements {
		if ok, _ := path.Match(pattern, i.Needs); ok && i.Needs != "" {
			return statusExcluded
		}
	}
	return i.Status
}

// statusOf combines the invocations of a test method. r is zero if the test has no result.
func (e exclusions) statusOf(test string, r result) status {
	if e.reason(test) != "" {
		return statusExcluded
	}
	for _, s := range []status{statusFailed, statusPassed, statusExcluded, statusSkipped} {
		if slices.ContainsFunc(r.Invocations, func(i invocation) bool { return e.invocationStatus(i) == s }) {
			return s
		}
	}
	return statusNotRun
}
