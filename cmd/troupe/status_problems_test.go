package main

import (
	"fmt"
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
