// Command compatcheck fails if the working tree breaks compatibility with the previous release. It
// reads that release's sources and generated references from git, and compiles neither version.
//
// Run it in the repository root, or with "./task test:compat". The rules are described in
// docs/internals/making-changes.md.
package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
)

// releaseFile contains the commit of the previous release.
const releaseFile = ".ci/previous-release"

// comparison holds the two source trees. Its checks return one message for each problem, and an
// error only if they could not read a tree.
type comparison struct {
	release           string // commit of previous
	previous, current fs.FS
}

func main() {
	problems, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "compatcheck:", err)
		os.Exit(2)
	}

	for _, problem := range problems {
		fmt.Fprintln(os.Stderr, "compatcheck:", problem)
	}
	if len(problems) > 0 {
		fmt.Fprintln(os.Stderr, "See docs/internals/making-changes.md#stay-compatible.")
		os.Exit(1)
	}
	fmt.Println("compatcheck: no incompatibility with the previous release")
}

func run() (problems []string, err error) {
	line, err := os.ReadFile(releaseFile)
	if err != nil {
		return nil, err
	}

	c := comparison{release: strings.TrimSpace(string(line)), current: os.DirFS(".")}
	if c.previous, err = readCommit(c.release); err != nil {
		return nil, err
	}

	for _, check := range []func() ([]string, error){c.checkGoldens, c.checkGates, c.checkNames} {
		found, err := check()
		if err != nil {
			return nil, err
		}
		problems = append(problems, found...)
	}
	return problems, nil
}

// readCommit returns the files of a commit.
func readCommit(commit string) (fs.FS, error) {
	git := exec.Command("git", "archive", "--format=zip", "-0", commit)
	git.Stderr = os.Stderr
	archive, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("read commit %s, which %s names: %w; in a shallow clone, run git fetch --unshallow",
			commit, releaseFile, err)
	}
	return zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
}

// shortRelease returns the abbreviated commit that messages and the changelog use.
func (c comparison) shortRelease() string { return c.release[:min(len(c.release), 9)] }
