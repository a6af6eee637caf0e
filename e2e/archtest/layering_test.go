package archtest

import (
	"go/build"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers maps each top-level directory to the other directories that it may import.
var layers = map[string][]string{
	"e2e":      {"cmd", "actors", "raft", "storage", "protocol"},
	"cmd":      {"actors", "raft", "storage", "protocol"},
	"actors":   {"raft", "storage", "protocol"},
	"raft":     {"storage", "protocol"},
	"storage":  nil,
	"protocol": {"storage/invariants"},
}

// sharedTestHelpers may be imported by tests in any layer.
var sharedTestHelpers = []string{
	"storage/storagetest/cputime", "storage/storagetest/goldentest", "storage/storagetest/longtest",
	"storage/storagetest/polltest", "storage/storagetest/proptest", "storage/storagetest/racetest",
}

func TestLayeringOfTopLevelDirectories(t *testing.T) {
	for _, f := range allFiles(t) {
		layer, _, _ := strings.Cut(f.dir, "/")
		allowed, ok := layers[layer]
		if !ok {
			t.Errorf("%s: Go files must be in one of the existing top-level source directories", f.path)
			continue
		}
		for _, dir := range f.moduleImports() {
			if within(dir, layer) || within(dir, allowed...) || f.isTest && within(dir, sharedTestHelpers...) {
				continue
			}
			t.Errorf("%s imports %s, but %s may only import %v", f.path, dir, layer, allowed)
		}
	}
}

// actorLayers lists the layers of actors from the lowest to the highest, as drawn in ARCHITECTURE.md.
// A directory and all its subdirectories belong to one layer. Package actors is in the lowest layer.
var actorLayers = []struct {
	name string
	dirs []string
}{
	{"Foundation", []string{
		"monitoring", "nodehealth", "security", "internal",
	}},
	{"Replication", []string{"replica", "supervisor", "groupcommit", "transport"}},
	{"Services", []string{
		"coordinator", "sharepartition", "topicadmin", "tiering", "backup", "mirror", "schemaregistry", "client",
		"component",
	}},
	{"Node", []string{"node", "kafka"}},
	{"Broker", []string{"broker", "web", "telemetry"}},
}

// actorDirectory returns the directory directly below actors that contains the package in dir. It
// returns "" for package actors itself and for packages outside actors.
func actorDirectory(dir string) string {
	rest, inActors := strings.CutPrefix(dir, "actors/")
	if !inActors {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

// actorLayer returns the index in actorLayers of the package in dir, and whether it has a layer.
func actorLayer(dir string) (index int, ok bool) {
	for i, layer := range actorLayers {
		if slices.Contains(layer.dirs, actorDirectory(dir)) {
			return i, true
		}
	}
	return 0, dir == "actors"
}

func TestLayeringWithinActors(t *testing.T) {
	for _, f := range productionFiles(t, "actors") {
		from, ok := actorLayer(f.dir)
		if !ok {
			t.Errorf("%s has no layer; add its directory to actorLayers and ARCHITECTURE.md", f.path)
			continue
		}
		for _, dir := range f.moduleImports() {
			if to, ok := actorLayer(dir); ok && to > from {
				t.Errorf("%s in layer %s must not import %s in the higher layer %s",
					f.path, actorLayers[from].name, dir, actorLayers[to].name)
			}
		}
	}
}

// Go rejects cycles between packages, but two directories can still import each other's subpackages.
func TestLayeringHasNoCyclesBetweenDirectories(t *testing.T) {
	imports := make(map[string][]string)
	for _, f := range productionFiles(t, "actors") {
		from := actorDirectory(f.dir)
		for _, dir := range f.moduleImports() {
			if to := actorDirectory(dir); to != from && !slices.Contains(imports[from], to) && within(dir, "actors") {
				imports[from] = append(imports[from], to)
			}
		}
	}

	checked := make(map[string]bool)
	var visit func(importers []string, dir string)
	visit = func(importers []string, dir string) {
		chain := append(slices.Clone(importers), dir)
		if start := slices.Index(importers, dir); start >= 0 {
			t.Errorf("directories of actors import each other: %s", strings.Join(chain[start:], " -> "))
			return
		}
		if checked[dir] {
			return
		}

		checked[dir] = true
		for _, imported := range imports[dir] {
			visit(chain, imported)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(imports)) {
		visit(nil, dir)
	}
}

func TestLayeringMatchesPackageMap(t *testing.T) {
	text := readFile(t, "ARCHITECTURE.md")
	for _, layer := range actorLayers {
		_, section, _ := strings.Cut(text, "#### "+layer.name+" layer\n")
		section, _, _ = strings.Cut(section, "\n#")
		for _, dir := range layer.dirs {
			requireExist(t, "actors/"+dir)
			if !strings.Contains(section, "`actors/"+dir+"`") {
				t.Errorf("ARCHITECTURE.md does not list actors/%s in the %s layer", dir, layer.name)
			}
		}
	}
}

// These rules restrict imports that the layers alone would allow.
func TestLayeringWithinLayers(t *testing.T) {
	for _, rule := range []struct {
		from, to string
		reason   string
	}{
		{"actors/telemetry", "actors/broker", "the broker assembles the other packages"},
		{"actors/telemetry", "actors/web", "telemetry must work without the HTTP endpoints"},
		{"actors/node/internal", "actors/kafka/handler", "put shared types in actors/component/clusterinfo"},
		{"actors/kafka", "actors/node", "handlers access the node through handler.Cluster"},
		{"actors/component/clusterinfo", "actors", "clusterinfo is a leaf package"},
		{"storage/invariants", "storage", "every layer may import invariants, so it is a leaf package"},
	} {
		requireExist(t, rule.to)
		for _, f := range productionFiles(t, rule.from) {
			for _, dir := range f.moduleImports() {
				if within(dir, rule.to) {
					t.Errorf("%s must not import %s: %s", f.path, dir, rule.reason)
				}
			}
		}
	}
}

func TestBrokerBinaryExcludesTestPackages(t *testing.T) {
	isProduction := func(f sourceFile) bool { return !within(f.dir, "e2e") }
	for _, f := range transitiveFiles(t, isProduction, "cmd/troupe") {
		for _, dir := range f.moduleImports() {
			if within(dir, "e2e", "storage/storagetest", "actors/client/clienttest") {
				t.Errorf("%s imports %s, which links test code into cmd/troupe", f.path, dir)
			}
		}
	}
}

// Applications that import the broker or troupetest must not compile optional features.
func TestEmbeddedBrokerExcludesOptionalPackages(t *testing.T) {
	optional := []string{
		"storage/objstore/cloud", "actors/telemetry/otlp", "protocol/schema", "protocol/registry", "cmd",
	}
	requireExist(t, optional...)
	for _, f := range transitiveFiles(t, func(sourceFile) bool { return true }, "e2e/troupetest") {
		for _, dir := range f.moduleImports() {
			if within(dir, optional...) {
				t.Errorf("%s imports %s, which every troupetest user would compile; inject it from cmd", f.path, dir)
			}
		}
	}
}

// Without the "cloud" and "s3" build tags, no package or test may download or compile a cloud SDK.
func TestDefaultBuildExcludesCloudSDKs(t *testing.T) {
	for _, f := range allFiles(t) {
		for _, imported := range f.imports() {
			if !within(imported, "gocloud.dev", "github.com/aws", "github.com/Azure", "cloud.google.com",
				"google.golang.org/api") {
				continue
			}
			if match, err := build.Default.MatchFile(path.Join(repoRoot, f.dir), path.Base(f.path)); match || err != nil {
				t.Errorf("%s imports %s without the cloud build tag (error: %v)", f.path, imported, err)
			}
		}
	}
}
