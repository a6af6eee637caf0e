// Command vulndb reads `govulncheck -format json` output and fails if the binary calls vulnerable
// code in a dependency. By default, standard library vulnerabilities are only reported, because the
// repository does not control the installed Go version. Scans of the release toolchain set
// -fail-on-stdlib.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

// message is a govulncheck output message: a vulnerability description or a finding.
type message struct {
	OSV *struct{ ID, Summary string }
	// Finding identifies the vulnerable code in its first trace frame. Function is set only if that
	// code is reachable.
	Finding *struct {
		OSV          string
		FixedVersion string `json:"fixed_version"`
		Trace        []struct{ Module, Version, Package, Function string }
	}
}

// stdlibModule is the database's module name for the standard library.
const stdlibModule = "stdlib"

func main() {
	failOnStdlib := flag.Bool("fail-on-stdlib", false, "also fail on standard library vulnerabilities")
	flag.Parse()

	stdlibVulns, moduleVulns, err := readReachable(os.Stdin)
	for _, one := range slices.Sorted(maps.Keys(stdlibVulns)) {
		fmt.Println("standard library:", one)
	}
	for _, one := range slices.Sorted(maps.Keys(moduleVulns)) {
		fmt.Println(one)
	}
	fmt.Printf("reachable vulnerabilities: %d in dependencies, %d in the standard library\n",
		len(moduleVulns), len(stdlibVulns))

	foundFatal := len(moduleVulns) > 0 || (*failOnStdlib && len(stdlibVulns) > 0)
	if err != nil || foundFatal {
		fmt.Fprintln(os.Stderr, "vulndb:", errors.Join(err, errors.New("see https://pkg.go.dev/vuln/")))
		os.Exit(1)
	}
}

// readReachable returns one-line descriptions of the reachable vulnerabilities in govulncheck's
// output.
func readReachable(r io.Reader) (stdlibVulns, moduleVulns map[string]bool, err error) {
	stdlibVulns = make(map[string]bool)
	moduleVulns = make(map[string]bool)
	summaries := make(map[string]string)
	for d := json.NewDecoder(r); ; {
		var m message
		if err := d.Decode(&m); err == io.EOF {
			return stdlibVulns, moduleVulns, nil
		} else if err != nil {
			return stdlibVulns, moduleVulns, err
		}

		if m.OSV != nil {
			summaries[m.OSV.ID] = m.OSV.Summary
		}
		if m.Finding == nil || m.Finding.Trace[0].Function == "" {
			continue
		}

		frame := m.Finding.Trace[0]
		description := fmt.Sprintf("%s %s@%s, fixed in %s: %s",
			m.Finding.OSV, frame.Package, frame.Version, m.Finding.FixedVersion, summaries[m.Finding.OSV])
		if frame.Module == stdlibModule {
			stdlibVulns[description] = true
		} else {
			moduleVulns[description] = true
		}
	}
}
