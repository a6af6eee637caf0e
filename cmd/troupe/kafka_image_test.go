package main

import (
	"strings"
	"testing"
)

func TestKafkaImageAloneAcceptsPlaintextWithWarning(t *testing.T) {
	const problem = "no authentication on externally reachable PLAINTEXT://:9092"
	server := "server --check-config --data.dir=" + t.TempDir()
	checkLine(t, server, problem)
	checkLine(t, server+" --kafka-image --security.insecure=false", problem)
	for flags, want := range map[string]int{"": 1, "--security.insecure=true": 0} {
		out, err := runLine(server + " --kafka-image " + flags)
		if err != nil || strings.Count(out, "warning: "+problem) != want || !strings.Contains(out, `"127.0.0.1:9694"`) {
			t.Errorf("flags %q: got error %v, want %d warnings and a local HTTP address:\n%s", flags, err, want, out)
		}
	}
}
