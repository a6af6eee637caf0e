package archtest

import (
	"go/ast"
	"go/token"
	"testing"
)

// coreRoots contain the code in which durability depends on the order of state changes.
var coreRoots = []string{"raft", "storage", "actors/replica", "actors/groupcommit"}

// A reviewer reads "if unlock(); err != nil" as a condition and can miss the call.
func TestStatementInitializersHideNoStateChange(t *testing.T) {
	for _, f := range allFiles(t) {
		if f.isTest {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			if hidesStateChange(initializer(n)) {
				t.Errorf("%s: the initializer changes state; move it to its own line", position(n))
			}
		}
	}
}

func TestStatementsInCoreAssignAtMostTwoExpressions(t *testing.T) {
	for _, f := range productionFiles(t, coreRoots...) {
		for n := range ast.Preorder(f.syntax) {
			if assign, ok := n.(*ast.AssignStmt); ok && len(assign.Rhs) > 2 {
				t.Errorf("%s: parallel assignment of %d expressions; use one statement for each", position(n),
					len(assign.Rhs))
			}
		}
	}
}

// hidesStateChange reports whether the initializer of an if or switch statement does more than obtain
// the value to test. It may declare variables, or assign a result that the condition checks, as in
// "if s.file, err = open(); err != nil".
func hidesStateChange(init ast.Stmt, condition ast.Node) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok {
		return init != nil
	}
	if assign.Tok == token.DEFINE {
		return false
	}
	result, ok := assign.Lhs[len(assign.Lhs)-1].(*ast.Ident)
	return !ok || assign.Tok != token.ASSIGN || len(assign.Rhs) > 1 ||
		!mentions(condition, result.Name) || mentions(assign.Rhs[0], result.Name)
}

// mentions reports whether n contains an identifier with the given name.
func mentions(n ast.Node, name string) bool {
	for n := range ast.Preorder(n) {
		if id, ok := n.(*ast.Ident); ok && id.Name == name {
			return true
		}
	}
	return false
}

// initializer returns the initializer of an if or switch statement, or nil, and the syntax that tests it.
func initializer(n ast.Node) (init ast.Stmt, condition ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, n.Cond
	case *ast.TypeSwitchStmt:
		return n.Init, n.Assign
	case *ast.SwitchStmt:
		if n.Tag != nil {
			return n.Init, n.Tag
		}
		return n.Init, n.Body
	}
	return nil, nil
}
