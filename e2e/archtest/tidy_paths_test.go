package archtest

import (
	"go/ast"
	"go/token"
	"testing"
)

// winding are the functions with more paths than a reader follows at once. Each has one case for
// every kind of message, or of entry: none is to be added.
var winding = map[string]bool{
	"actors/replica one":          true,
	"actors/sharepartition Turn":  true,
	"storage joins":               true,
	"storage/badger transactions": true,
}

// TestFunctionsHaveFewPaths bounds what is known as cyclomatic complexity: one more than the
// branches of a function.
func TestFunctionsHaveFewPaths(t *testing.T) {
	const most = 15
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || s.test || winding[s.dir+" "+f.Name.Name] {
				continue
			}
			if n := paths(f); n > most {
				t.Errorf("%s: %s has %d paths, at most %d: a part of it has a name of its own", s.path, f.Name.Name, n, most)
			}
		}
	}
}

func paths(f *ast.FuncDecl) int {
	n := 1
	ast.Inspect(f, func(at ast.Node) bool {
		switch at := at.(type) {
		case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt:
			n++
		case *ast.CaseClause:
			n += min(len(at.List), 1)
		case *ast.CommClause:
			if at.Comm != nil {
				n++
			}
		case *ast.BinaryExpr:
			if at.Op == token.LAND || at.Op == token.LOR {
				n++
			}
		}
		return true
	})
	return n
}
