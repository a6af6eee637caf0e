//go:build long

package main

import (
	"os"
	"testing"
)

func TestGeneratedCodeIsCurrent(t *testing.T) {
	t.Chdir("../..")
	want, err := generate(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(outputFile)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date; run: go generate ./actors/transport/snapshotpb", outputFile)
	}
}
