package archtest

import (
	"go/ast"
	"slices"
	"testing"
)

// Without racetest, a test that starts the gRPC transport fails intermittently under the race
// detector. The e2e tasks set the suppressions in the environment instead.
func TestTransportTestsImportRaceSuppressions(t *testing.T) {
	const racetest = "storage/storagetest/racetest"
	requireDeclared(t, "actors/broker", "Start")
	requireDeclared(t, "actors/node", "Start", "StartWithEnv")
	requireDeclared(t, "actors/transport", "New")
	starters := []string{"broker.Start", "node.Start", "node.StartWithEnv", "transport.New"}

	suppressed := make(map[string]bool)
	for _, f := range allFiles(t) {
		suppressed[f.dir] = suppressed[f.dir] || slices.Contains(f.moduleImports(), racetest)
	}
	for _, f := range allFiles(t) {
		if !f.isTest || within(f.dir, "e2e") || suppressed[f.dir] {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			if e, ok := n.(*ast.SelectorExpr); ok && slices.Contains(starters, qualifiedName(e)) {
				t.Errorf("%s: the test uses %s; import %s", position(n), qualifiedName(e), racetest)
			}
		}
	}
}
