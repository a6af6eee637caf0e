package main

import (
	"regexp"
	"slices"
	"strings"
)

// upgradeHeading precedes the abbreviated commit in the heading of a release's upgrade steps.
const upgradeHeading = "Before you upgrade from "

var (
	markdownHeading = regexp.MustCompile(`(?m)^#+ `)
	upgradeSection  = regexp.MustCompile(`^` + upgradeHeading + `.*\b([0-9a-f]{7,40})\b`)
	listItem        = regexp.MustCompile(`(?m)^(- |\d+\. )`)
)

// upgradeSteps returns the list items of the changelog's section for upgrades from a commit, each
// joined into one line. The section ends at the next heading.
func upgradeSteps(changelog, commit string) (steps []string) {
	for _, section := range markdownHeading.Split(changelog, -1) {
		if m := upgradeSection.FindStringSubmatch(section); m == nil || !strings.HasPrefix(commit, m[1]) {
			continue
		}
		for _, item := range listItem.Split(section, -1)[1:] {
			steps = append(steps, strings.Join(strings.Fields(item), " "))
		}
	}
	return steps
}

// hasStep reports whether one of the steps contains all terms.
func hasStep(steps, terms []string) bool {
	return slices.ContainsFunc(steps, func(step string) bool {
		return !slices.ContainsFunc(terms, func(term string) bool { return !strings.Contains(step, term) })
	})
}
