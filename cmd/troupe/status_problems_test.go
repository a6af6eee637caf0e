package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

func TestStatusHasRowForEachDifferingSetting(t *testing.T) {
	const settings = maxReasonsPerRow + 1
	var problems []adminapi.Problem
	for i := range settings {
		problems = append(problems, adminapi.Problem{
			Kind: "settings-differ", Node: -1, Reason: fmt.Sprint("setting ", i), RootCauseIndex: i,
		})
	}

	if got := len(groupProblems(problems)); got != settings {
		t.Errorf("got %d rows, want %d", got, settings)
	}
}

func TestStatusNamesUnsupportedFileSystems(t *testing.T) {
	nodes := []adminapi.NodeHealth{
		{ID: 1}, {ID: 2, UnsupportedFileSystem: "Btrfs"}, {ID: 3, UnsupportedFileSystem: "NFS"},
	}

	var out strings.Builder
	printStatus(&out, adminapi.ClusterStatus{Nodes: nodes[:1]})
	if strings.Contains(out.String(), "file system") {
		t.Errorf("the status names a supported file system:\n%s", &out)
	}

	printStatus(&out, adminapi.ClusterStatus{Nodes: nodes})
	const want = "file system: Btrfs on node 2, NFS on node 3; only ext4 and XFS are supported for production\n"
	if !strings.Contains(out.String(), want) {
		t.Errorf("the status lacks %q:\n%s", want, &out)
	}
}
