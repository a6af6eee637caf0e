package archtest

import (
	"go/ast"
	"path"
	"slices"
	"strings"
	"testing"
)

// supportedPackages are the Go APIs for applications. actors/broker is experimental.
var supportedPackages = []string{"actors/broker", "e2e/troupetest"}

// A type of any other package in this module could change without notice.
func TestSupportedAPIsExposeNoUnsupportedTypes(t *testing.T) {
	for _, f := range productionFiles(t, supportedPackages...) {
		if !slices.Contains(supportedPackages, f.dir) {
			continue
		}
		var unsupported []string
		for _, spec := range f.syntax.Imports {
			dir, inModule := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), modulePrefix)
			if name := path.Base(dir); inModule && !slices.Contains(supportedPackages, dir) {
				if spec.Name != nil {
					name = spec.Name.Name
				}
				unsupported = append(unsupported, name)
			}
		}
		for _, decl := range f.syntax.Decls {
			inspectAPI(decl, func(e *ast.SelectorExpr) {
				if slices.Contains(unsupported, lastName(e.X)) {
					t.Errorf("%s: the supported API exposes %s; define a type in %s", position(e), qualifiedName(e),
						f.dir)
				}
			})
		}
	}
}

// inspectAPI calls f for each qualified name in the exported parts of a declaration.
func inspectAPI(decl ast.Node, f func(*ast.SelectorExpr)) {
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Name.IsExported() && (n.Recv == nil || hasExportedName(n.Recv.List[0].Type)) {
				inspectAPI(n.Type, f)
			}
			return false
		case *ast.TypeSpec:
			return n.Name.IsExported()
		case *ast.ValueSpec:
			return slices.ContainsFunc(n.Names, (*ast.Ident).IsExported)
		case *ast.StructType:
			for _, field := range n.Fields.List {
				if len(field.Names) == 0 || slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
					inspectAPI(field.Type, f)
				}
			}
			return false
		case *ast.SelectorExpr:
			f(n)
		}
		return true
	})
}

func hasExportedName(receiver ast.Expr) bool {
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	return ast.IsExported(lastName(receiver))
}
