package archtest

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"
)

var (
	// deterministicRoots contain the state machines. Their output must depend only on their state
	// and input, so that the simulator can replay a seed.
	deterministicRoots = []string{"raft", "protocol"}

	// ioPackages are the packages in deterministicRoots that perform I/O. Subpackages are not
	// exempt, and deterministic packages must not import them.
	ioPackages = []string{"protocol/schema"}

	// simulatedRoots contain concurrent code that runs in the simulator. It must use actors.Runtime
	// for goroutines, blocking and time.
	simulatedRoots = []string{
		"actors/coordinator", "actors/kafka/handler", "actors/node", "actors/security/authn",
		"actors/security/filewatch", "actors/supervisor", "actors/backup", "actors/topicadmin", "actors/internal",
		"actors/mirror", "actors/schemaregistry",
	}

	// unsimulatedPackages are the packages in simulatedRoots that the simulator replaces.
	unsimulatedPackages = []string{"actors/mirror/source", "actors/mirror/source/awsidentity"}

	clockFuncs = []string{
		"time.After", "time.AfterFunc", "time.NewTicker", "time.NewTimer", "time.Now", "time.Since", "time.Sleep",
		"time.Tick", "time.Until", "context.WithDeadline", "context.WithDeadlineCause", "context.WithTimeout",
		"context.WithTimeoutCause",
	}
	syncTypes               = []string{"sync.Cond", "sync.Map", "sync.Mutex", "sync.RWMutex", "sync.WaitGroup"}
	nondeterministicImports = []string{"crypto/rand", "math/rand", "math/rand/v2", "net", "net/http", "os"}
)

func TestStateMachinesAreDeterministic(t *testing.T) {
	requireExist(t, ioPackages...)
	for _, f := range productionFiles(t, deterministicRoots...) {
		if slices.Contains(ioPackages, f.dir) {
			continue
		}
		for _, p := range slices.Concat(f.imports(), f.moduleImports()) {
			if slices.Contains(nondeterministicImports, p) || slices.Contains(ioPackages, p) {
				t.Errorf("%s: deterministic package imports %s; move I/O and randomness to the caller", f.path, p)
			}
		}
		for n := range ast.Preorder(f.syntax) {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: deterministic package starts a goroutine", position(n))
			case *ast.SelectorExpr:
				if name := qualifiedName(n); slices.Contains(clockFuncs, name) || slices.Contains(syncTypes, name) {
					t.Errorf("%s: deterministic package uses %s; move it to the caller", position(n), name)
				}
			}
		}
	}
}

func TestSimulatedCodeUsesRuntime(t *testing.T) {
	for _, f := range productionFiles(t, simulatedRoots...) {
		if slices.Contains(unsimulatedPackages, f.dir) {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: the simulator cannot schedule a go statement; use Runtime.Go", position(n))
			case *ast.SelectStmt:
				if !hasDefaultCase(n) {
					t.Errorf("%s: the simulator cannot schedule a blocking select; use Runtime.Wait", position(n))
				}
			case *ast.SelectorExpr:
				if name := qualifiedName(n); slices.Contains(clockFuncs, name) {
					t.Errorf("%s: %s uses the system clock; use the Runtime's clock", position(n), name)
				}
			}
		}
	}
}

// The linter rejects time.Sleep, but cannot recognize this equivalent statement.
func TestNoBareTimerReceive(t *testing.T) {
	for _, f := range allFiles(t) {
		for n := range ast.Preorder(f.syntax) {
			var statements []ast.Stmt
			switch n := n.(type) {
			case *ast.BlockStmt:
				statements = n.List
			case *ast.CaseClause:
				statements = n.Body
			case *ast.CommClause:
				statements = n.Body
			}
			for _, s := range statements {
				if e, ok := s.(*ast.ExprStmt); ok && strings.HasPrefix(types.ExprString(e.X), "<-time.After(") {
					t.Errorf("%s: use polltest or a select with cancellation instead of sleeping", position(s))
				}
			}
		}
	}
}

func hasDefaultCase(s *ast.SelectStmt) bool {
	return slices.ContainsFunc(s.Body.List, func(c ast.Stmt) bool { return c.(*ast.CommClause).Comm == nil })
}
