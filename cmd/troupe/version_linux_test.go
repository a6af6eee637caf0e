package main

import (
	"regexp"
	"testing"
)

func TestVersionIdentifiesSourceBuild(t *testing.T) {
	out, err := runLine("version")
	if err != nil || !regexp.MustCompile(`^(v\S+|devel\+build\.[0-9a-f]{8}) \(`).MatchString(out) {
		t.Errorf("got %q, %v, want a module version or build fingerprint", out, err)
	}
}
