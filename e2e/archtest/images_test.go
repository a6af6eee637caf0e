package archtest

import (
	"io/fs"
	"regexp"
	"testing"
)

// "./task image" tags the images with the chart's appVersion, so an example with another version
// would refer to an image that does not exist.
func TestExamplesUseCurrentImageTag(t *testing.T) {
	chart := readFile(t, "deploy/helm/troupe/Chart.yaml")
	version := regexp.MustCompile(`(?m)^appVersion: (\S+)$`).FindStringSubmatch(chart)[1]
	imageTag := regexp.MustCompile(`\btroupe(?::|-kafka:(?:8\.)?)(\d+\.\d+\.\d+(?:-\w+(?:\.\d+)?)?)`)

	for _, pattern := range []string{
		"README.md", "docs/*.md", "docs/guides/*.md", "docs/reference/*.md", "deploy/*/compose.yaml",
		"e2e/clients/examples/testcontainers/*.py",
	} {
		names, err := fs.Glob(repo, pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}

		for _, name := range names {
			for _, match := range imageTag.FindAllStringSubmatch(readFile(t, name), -1) {
				if match[1] != version {
					t.Errorf("%s uses the image %s, want version %s", name, match[0], version)
				}
			}
		}
	}
}
