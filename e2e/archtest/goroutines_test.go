package archtest

import (
	"go/ast"
	"maps"
	"slices"
	"testing"
)

// unguardedLaunchers lists the library functions that start goroutines without a guard, by directory
// and name, with the reason why that is safe.
var unguardedLaunchers = map[string]string{
	"storage/panics.Go":                 "it is the guard",
	"actors.Go":                         "nodectx guards the node's Runtime",
	"actors.After":                      "nodectx guards the node's Runtime",
	"actors.schedule":                   "mailboxes recover the panics of their actors",
	"actors.start":                      "mailboxes recover the panics of their actors",
	"actors.handOff":                    "mailboxes recover the panics of their actors",
	"actors.revokeSlots":                "mailboxes recover the panics of their actors",
	"actors/transport.dialStaggered":    "it only dials",
	"actors/transport.closeAsyncLocked": "it only closes a gRPC connection",
	"actors/transport.ServerHandshake":  "it only releases a semaphore",
	"protocol/schema.compile":           "the schema compiler recovers its own panics",
}

// An unrecovered panic on any goroutine would terminate an application that embeds the broker.
func TestLibraryGoroutinesRecoverPanics(t *testing.T) {
	files := productionFiles(t, "actors", "raft", "storage", "protocol")
	waitGroups := waitGroupNames(files)
	unused := maps.Clone(unguardedLaunchers)
	for _, f := range files {
		if within(f.dir, "storage/storagetest") {
			continue
		}
		if slices.Contains(f.imports(), "golang.org/x/sync/errgroup") {
			t.Errorf("%s: errgroup does not recover panics; use panics.Group", f.path)
		}
		for _, decl := range f.syntax.Decls {
			name := f.dir + "."
			if fn, ok := decl.(*ast.FuncDecl); ok {
				name += fn.Name.Name
			}
			for n := range ast.Preorder(decl) {
				if !isUnguardedLaunch(n, waitGroups[f.dir]) {
					continue
				}
				if delete(unused, name); unguardedLaunchers[name] == "" {
					t.Errorf("%s: a panic in this goroutine would exit the process; use the node's Runtime, "+
						"panics.Go, panics.Group or panics.Guard", position(n))
				}
			}
		}
	}
	for name := range unused {
		t.Errorf("%s starts no unguarded goroutine; remove it from unguardedLaunchers", name)
	}
}

// isUnguardedLaunch reports whether n starts a goroutine that runs anything but panics.Guard or a
// context's cancel function.
func isUnguardedLaunch(n ast.Node, waitGroups []string) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		_, ok = n.(*ast.GoStmt)
		return ok
	}
	fun, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !slices.Contains([]string{"time.AfterFunc", "context.AfterFunc"}, qualifiedName(fun)) &&
		(fun.Sel.Name != "Go" || !slices.Contains(waitGroups, lastName(fun.X))) {
		return false
	}
	f := call.Args[len(call.Args)-1]
	guard, ok := f.(*ast.CallExpr)
	return lastName(f) != "cancel" && (!ok || lastName(guard.Fun) != "Guard")
}

// waitGroupNames returns the names of the sync.WaitGroup fields, parameters and variables by directory.
func waitGroupNames(files []sourceFile) map[string][]string {
	byDir := make(map[string][]string)
	for _, f := range files {
		for n := range ast.Preorder(f.syntax) {
			var names []*ast.Ident
			var typ ast.Expr
			switch n := n.(type) {
			case *ast.Field:
				names, typ = n.Names, n.Type
			case *ast.ValueSpec:
				names, typ = n.Names, n.Type
			}
			if pointer, ok := typ.(*ast.StarExpr); ok {
				typ = pointer.X
			}
			for _, name := range names {
				if lastName(typ) == "WaitGroup" {
					byDir[f.dir] = append(byDir[f.dir], name.Name)
				}
			}
		}
	}
	return byDir
}
