package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestExitCodeSeparatesConfigurationErrorsFromCrashes(t *testing.T) {
	server := "server --listeners=PLAINTEXT://127.0.0.1:9092 --data.dir=" + t.TempDir()
	for line, want := range map[string]int{
		server + " --node.id=x": 78,
		server + " --security.insecure=true --disk.free.min.bytes=1000000000000000000": 78,

		server + " --node.id=x --check-config":          78,
		server + " --unknown-flag":                      78,
		server + " --set=object.store.url=ftp://bucket": 78,
		"topic list --unknown-flag":                     2,
	} {
		ran, err := run(rootCommand(), strings.Fields(line))
		if got := exitCode(ran, err); err == nil || got != want {
			t.Errorf("%s: got exit code %d and error %v, want code %d", line, got, err, want)
		}
		if got := exitCode(ran, serveError{runtimeError{io.EOF}}); got != 1 {
			t.Errorf("%s: got exit code %d for a runtime error, want 1", line, got)
		}
	}
}

func TestSystemdUnitRestartPolicyAndSandbox(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/packages/troupe.service")
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"\nRestart=on-failure\n":          true,
		"\nRestartPreventExitStatus=78\n": true,
		"\nProtectSystem=strict\n":        true,
		"\nPrivateTmp=":                   false, // deletes a data.dir under /tmp
		"\nProcSubset=":                   false, // hides /proc/meminfo
		"\nExecStartPre=":                 false, // RestartPreventExitStatus does not apply to this command.
	} {
		if got := strings.Contains(string(unit), text); got != want {
			t.Errorf("the unit contains %q: got %t, want %t", text, got, want)
		}
	}
}
