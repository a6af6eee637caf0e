package main

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// publicName is a name that a user's program or configuration can depend on.
type publicName struct {
	kind  string // such as "flag"; empty for an internal name, which only groups public names
	owner string // the command, endpoint or metric that has the name, if any
	text  string
}

// terms returns the code spans that an upgrade step for n must contain.
func (n publicName) terms() []string {
	if n.owner == "" {
		return []string{"`" + n.text + "`"}
	}
	return []string{"`" + n.text + "`", "`" + n.owner + "`"}
}

// nameSet maps each name to the names whose removal implies its own, such as the command of a flag.
type nameSet map[publicName][]publicName

func (s nameSet) add(n publicName, parents ...publicName) { s[n] = parents }

func (s nameSet) lacks(n publicName) bool {
	_, found := s[n]
	return !found
}

// nameSources lists the origins of public names. Tests ensure that the references match the code.
var nameSources = []struct {
	path string
	read func(tree fs.FS, path string, into nameSet) error
}{
	{"docs/reference/cli.md", readCommands},
	{"docs/reference/configuration.md", readSettings},
	{"docs/reference/kafka-settings.md", readKafkaSettings},
	{"docs/reference/metrics.md", readMetrics},
	{"docs/reference/openapi.yaml", readAdminAPI},
	{"deploy/helm/troupe/values.schema.json", readHelmValues},
	{"cmd/troupe", readJSONFields},
	{"actors/client", readJSONFields},
	{"actors/web", readJSONFields},
	{"e2e/troupetest", readGoAPI},
}

func readNames(tree fs.FS) (nameSet, error) {
	all := nameSet{}
	for _, source := range nameSources {
		before := len(all)
		if err := source.read(tree, source.path, all); err != nil {
			return nil, fmt.Errorf("%s: %w", source.path, err)
		}

		// Otherwise, a change of the layout would disable the check.
		if len(all) == before {
			return nil, fmt.Errorf("found no names in %s: adapt its reader in nameSources", source.path)
		}
	}
	return all, nil
}

// checkNames reports the released names that have disappeared without an upgrade step.
func (c comparison) checkNames() (problems []string, err error) {
	released, err := readNames(c.previous)
	if err != nil {
		return nil, fmt.Errorf("release %s: %w", c.shortRelease(), err)
	}
	current, err := readNames(c.current)
	if err != nil {
		return nil, err
	}
	changelog, err := fs.ReadFile(c.current, "CHANGELOG.md")
	if err != nil {
		return nil, err
	}

	steps := upgradeSteps(string(changelog), c.release)
	for n, parents := range released {
		isRemoved := n.kind != "" && current.lacks(n) && !slices.ContainsFunc(parents, current.lacks)
		if isRemoved && !hasStep(steps, n.terms()) {
			problems = append(problems, fmt.Sprintf("the %s %s was removed, which breaks the programs that use it. "+
				"Restore it. If users gain from the removal, add a list item that names %s to the section %q of "+
				"CHANGELOG.md.", n.kind, strings.Join(n.terms(), " of "), strings.Join(n.terms(), " and "),
				upgradeHeading+c.shortRelease()))
		}
	}
	slices.Sort(problems)
	return problems, nil
}
