package guides

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var (
	scenarios = []string{"getting-started", "operations", "zones", "load-balancer"}
	guides    = map[string]string{
		"start":      "getting-started.md",
		"balancer":   "guides/load-balancer.md",
		"deployment": "guides/deployment.md",
		"security":   "guides/security.md",
		"scaling":    "guides/scaling.md",
		"upgrades":   "guides/upgrades.md",
		"zones":      "guides/zones.md",
	}

	markdownCode = regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)\n *```|`([^`]+)`")
	directive    = regexp.MustCompile(`(?m)^ *@(\w+) (\w+) (.+)$`)
)

// templates maps each directive to its shell code. The arguments are the directive and the snippet.
// The explicit status check covers && lists, which set -e ignores.
var templates = map[string]string{
	"run":   "step '%s'\n{\n%s\n} > ~/output 2>&1\n[ $? = 0 ]",
	"fail":  "step '%s'\nif {\n%s\n} > ~/output 2>&1; then exit 1; fi",
	"paste": "# %s\n%s",
}

// snippets maps a guide's code to whether it still requires a directive.
type snippets map[string]bool

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func loadGuides(t *testing.T) map[string]snippets {
	all := map[string]snippets{}
	for name, file := range guides {
		all[name] = snippets{}
		for _, m := range markdownCode.FindAllStringSubmatch(readFile(t, "../../docs/"+file), -1) {
			switch indent, language, block, inline := m[1], m[2], m[3], m[4]; {
			case language == "sh" || language == "python":
				all[name][strings.ReplaceAll("\n"+block, "\n"+indent, "\n")[1:]] = true
			case inline != "": // Inline code without arguments usually only names a command.
				all[name][inline] = all[name][inline] ||
					strings.HasPrefix(inline, "troupe ") && len(strings.Fields(inline)) > 3
			}
		}
	}
	return all
}

func (s snippets) find(text string) (matches []string) {
	if _, exact := s[text]; exact {
		return []string{text}
	}
	for code := range s {
		if strings.Contains(code, text) {
			matches = append(matches, code)
		}
	}
	return matches
}

// expandScenario returns a scenario's script and marks the snippets that it refers to.
func expandScenario(t *testing.T, name string, all map[string]snippets) string {
	return directive.ReplaceAllStringFunc(readFile(t, "testdata/"+name+".sh"), func(line string) string {
		m := directive.FindStringSubmatch(line)
		action, guide := m[1], all[m[2]]
		matches := guide.find(m[3])
		if len(matches) != 1 || action != "skip" && templates[action] == "" {
			t.Errorf("%s.sh: %q must have a known action and match one snippet, got %q", name, line, matches)
			return "exit 1"
		}
		guide[matches[0]] = false
		if action == "skip" {
			return ""
		}
		return fmt.Sprintf(templates[action], strings.ReplaceAll(line, "'", ""), matches[0])
	})
}

func TestScenariosCoverGuides(t *testing.T) {
	all := loadGuides(t)
	for _, name := range scenarios {
		expandScenario(t, name, all)
	}
	for name, guide := range all {
		for code, missing := range guide {
			if missing {
				t.Errorf("docs/%s: add a directive to a scenario in e2e/guides/testdata for:\n%s", guides[name], code)
			}
		}
	}
}
