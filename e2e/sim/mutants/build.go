package mutants

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// EnvVar is the environment variable that names the mutant to enable.
const EnvVar = "TROUPE_MUTANT"

const modulePrefix = "github.com/troupe-mq/troupe/"

// These packages exist only in the build overlay.
const (
	selectorDir = "storage/mutant"
	workerDir   = "e2e/sim/mutants/worker"
)

// selectorSource is the package that patched code calls to check whether a mutant is enabled.
const selectorSource = `// Package mutant selects the active mutant.
package mutant

import "os"

var active = os.Getenv("` + EnvVar + `")

// Enabled reports whether the named mutant is active.
func Enabled(name string) bool { return active == name }
`

// workerSource is a minimal simulator command. Its arguments are a scenario and the first seed.
const workerSource = `// Command worker runs simulations of the mutated code.
package main

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"` + modulePrefix + `e2e/sim"
	"` + modulePrefix + `e2e/sim/world"
)

func main() {
	first, err := strconv.ParseUint(os.Args[2], 10, 64)
	o := world.Options{Scenario: os.Args[1], Seed: first}
	if o.Scenario != "aging" {
		o.Duration = 2 * time.Minute
	}
	if err == nil {
		err = sim.RunWorker(o, 1, os.Stdout)
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
`

// Binaries are the paths of programs that contain all mutants.
type Binaries struct {
	Worker string // runs scenarios
	Tests  string // runs the tests of package sim
}

// Build compiles the binaries. root is the absolute path of the repository. The binaries and
// intermediate files are written to dir.
func Build(root, dir string) (b Binaries, err error) {
	sources, err := overlaySources(root, All)
	if err != nil {
		return b, err
	}

	replacements := make(map[string]string)
	for name, src := range sources {
		path := filepath.Join(dir, fmt.Sprintf("%d.go", len(replacements)))
		replacements[filepath.Join(root, name)] = path
		if err := os.WriteFile(path, []byte(src), 0o600); err != nil {
			return b, err
		}
	}

	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return b, err
	}
	overlayPath := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlayPath, overlay, 0o600); err != nil {
		return b, err
	}

	b = Binaries{Worker: filepath.Join(dir, "worker"), Tests: filepath.Join(dir, "tests")}
	flags := []string{"-overlay", overlayPath, "-ldflags", "-s -w", "-o"}
	for _, args := range [][]string{
		slices.Concat([]string{"build"}, flags, []string{b.Worker, "./" + workerDir}),
		slices.Concat([]string{"test", "-c", "-vet=off"}, flags, []string{b.Tests, "./e2e/sim"}),
	} {
		cmd := exec.Command("go", args...)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			return b, fmt.Errorf("build with mutants: %w\n%s", err, out)
		}
	}
	return b, nil
}

// Validate checks that every patch applies to the repository at root and produces valid Go syntax.
// It does not type-check the result.
func Validate(root string) error {
	_, err := overlaySources(root, All)
	return err
}

// overlaySources returns the patched and generated files, keyed by their path relative to root. The
// error lists every patch that failed.
func overlaySources(root string, mutants []Mutant) (map[string]string, error) {
	sources := make(map[string]string)
	var errs []error
	for _, m := range mutants {
		for _, p := range m.Patches {
			if err := patchFile(root, sources, p); err != nil {
				errs = append(errs,
					fmt.Errorf("apply mutant %s to %s: %w; update e2e/sim/mutants", m.Name, p.File, err))
			}
		}
	}

	sources[selectorDir+"/mutant.go"] = selectorSource
	sources[workerDir+"/main.go"] = workerSource
	return sources, errors.Join(errs...)
}

// patchFile applies p to its entry in sources and checks the syntax of the result. For the first
// patch to a file, it reads the file from root and adds an import of the selector package.
func patchFile(root string, sources map[string]string, p Patch) error {
	src, loaded := sources[p.File]
	if !loaded {
		data, err := os.ReadFile(filepath.Join(root, p.File))
		if err != nil {
			return err
		}
		src = string(data)
	}

	src, err := p.apply(src)
	if err != nil {
		return err
	}

	file, err := parser.ParseFile(token.NewFileSet(), p.File, src, parser.SkipObjectResolution)
	if err != nil {
		return fmt.Errorf("parse patched source: %w", err)
	}

	// The import shares the line of the package clause, so that it does not shift the line numbers
	// of the file.
	if !loaded {
		end := file.Name.End() - file.FileStart
		src = fmt.Sprintf("%s; import %q%s", src[:end], modulePrefix+selectorDir, src[end:])
	}

	sources[p.File] = src
	return nil
}
