package actors

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// countingRequest counts the responses it receives from the actor or through OnUndelivered.
type countingRequest struct{ responses *atomic.Int64 }

func (r *countingRequest) OnUndelivered() { r.responses.Add(1) }

type responder struct{}

func (responder) HandleBatch(messages []any) {
	for _, m := range messages {
		m.(*countingRequest).responses.Add(1)
	}
}

func (responder) Stopped() {}

// Requests are sent before, during and after the actor's shutdown.
func TestRequestGetsExactlyOneResponse(t *testing.T) {
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer s.Shutdown()
	for range longtest.Size(40, 200) {
		a, err := s.Spawn("answerer", responder{})
		if err != nil {
			t.Fatal(err)
		}
		const senders, each = 4, 50
		counts := make([]atomic.Int64, senders*each)
		var all sync.WaitGroup
		for sender := range senders {
			all.Go(func() {
				for n := range each {
					a.Send(&countingRequest{&counts[sender*each+n]})
				}
			})
		}
		stop(a)
		all.Wait()
		late := new(atomic.Int64)
		a.Send(&countingRequest{late})
		polltest.Until(t, "a response to every request", func() bool {
			for i := range counts {
				if counts[i].Load() == 0 {
					return false
				}
			}
			return late.Load() == 1
		})
		for i := range counts {
			if n := counts[i].Load(); n != 1 {
				t.Fatalf("request %d got %d responses, want 1", i, n)
			}
		}
	}
}

// The test parses all actor packages. A message type with a function or channel field expects a
// response and must implement Request.
func TestMessagesWithCallbacksImplementRequest(t *testing.T) {
	found := 0
	for dir, files := range parseActorPackages(t) {
		handled, hasCallback, implementsRequest := map[string]bool{}, map[string]bool{}, map[string]bool{}
		for _, f := range files {
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil {
					if fn.Name.Name == "OnUndelivered" {
						implementsRequest[localTypeName(fn.Recv.List[0].Type)] = true
					}
					collectAssertedTypes(fn, handled)
				}
			}
			ast.Inspect(f, func(n ast.Node) bool {
				if spec, ok := n.(*ast.TypeSpec); ok && expectsResponse(spec.Type) {
					hasCallback[spec.Name.Name] = true
				}
				return true
			})
		}
		for name := range handled {
			if !hasCallback[name] {
				continue
			}
			found++
			if !implementsRequest[name] {
				t.Errorf("%s: message %s expects a response but has no OnUndelivered method; its sender would "+
					"block forever if the actor has stopped", dir, name)
			}
		}
	}
	if found < 5 {
		t.Errorf("found %d request types, want at least 5; the detection may be outdated", found)
	}
}

// parseActorPackages returns the parsed files of each subpackage that defines an actor, keyed by
// directory.
func parseActorPackages(t *testing.T) map[string][]*ast.File {
	t.Helper()
	all := map[string][]*ast.File{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") ||
			filepath.Dir(path) == "." {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		all[filepath.Dir(path)] = append(all[filepath.Dir(path)], f)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for dir, files := range all {
		hasActor := false
		for _, f := range files {
			for _, d := range f.Decls {
				fn, ok := d.(*ast.FuncDecl)
				hasActor = hasActor || ok && fn.Recv != nil && fn.Name.Name == "HandleBatch"
			}
		}
		if !hasActor {
			delete(all, dir)
		}
	}
	return all
}

// collectAssertedTypes adds the types in fn's type switches and type assertions to handled.
func collectAssertedTypes(fn *ast.FuncDecl, handled map[string]bool) {
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSwitchStmt:
			for _, s := range n.Body.List {
				for _, e := range s.(*ast.CaseClause).List {
					handled[localTypeName(e)] = true
				}
			}
		case *ast.TypeAssertExpr:
			handled[localTypeName(n.Type)] = true
		}
		return true
	})
}

// localTypeName returns the name of a package-local type, ignoring pointers, or "" for any other
// expression.
func localTypeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return localTypeName(e.X)
	case *ast.IndexExpr: // generic instantiation
		return localTypeName(e.X)
	case *ast.Ident:
		return e.Name
	}
	return ""
}

// expectsResponse reports whether e is a struct type with a function or channel field.
func expectsResponse(e ast.Expr) bool {
	s, ok := e.(*ast.StructType)
	if !ok {
		return false
	}
	for _, f := range s.Fields.List {
		switch kind := f.Type.(type) {
		case *ast.FuncType, *ast.ChanType:
			return true
		case *ast.Ident:
			if kind.Name == "Command" { // coordinator.Command is a function type
				return true
			}
		}
	}
	return false
}
