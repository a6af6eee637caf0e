package archtest

import (
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

const (
	modulePrefix = "github.com/troupe-mq/troupe/"
	repoRoot     = "../.."
)

var (
	repo    = os.DirFS(repoRoot)
	fileSet = token.NewFileSet()
)

// sourceFile is a parsed Go file. Paths are slash-separated and relative to the repository root.
type sourceFile struct {
	path   string
	dir    string
	isTest bool
	syntax *ast.File
}

// imports returns the file's import paths.
func (f sourceFile) imports() (paths []string) {
	for _, spec := range f.syntax.Imports {
		paths = append(paths, strings.Trim(spec.Path.Value, `"`))
	}
	return paths
}

// moduleImports returns the directories of the Troupe packages that the file imports.
func (f sourceFile) moduleImports() (dirs []string) {
	for _, p := range f.imports() {
		if dir, ok := strings.CutPrefix(p, modulePrefix); ok {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// within reports whether dir is one of roots or a subdirectory of one.
func within(dir string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(dir+"/", root+"/") })
}

func exists(name string) bool {
	_, err := fs.Stat(repo, name)
	return err == nil
}

// requireExist fails the test if a path is missing, so that a rename cannot disable a rule.
func requireExist(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if !exists(name) {
			t.Errorf("rule refers to %s, which does not exist; update the rule", name)
		}
	}
}

// findFiles returns the files with the given extension. It ignores hidden directories, build
// output, development cluster data and any directory for which skip returns true.
func findFiles(ext string, skip func(dir string) bool) (names []string, err error) {
	err = fs.WalkDir(repo, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (strings.HasPrefix(d.Name(), ".") || within(name, "bin", "data", "dist") || skip(name)):
			return fs.SkipDir
		case !d.IsDir() && path.Ext(name) == ext:
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

var parseModule = sync.OnceValues(func() (files []sourceFile, err error) {
	names, err := findFiles(".go", func(dir string) bool {
		return path.Base(dir) == "testdata" || exists(dir+"/go.mod")
	})
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		text, err := fs.ReadFile(repo, name)
		if err != nil {
			return nil, err
		}
		syntax, err := parser.ParseFile(fileSet, name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, sourceFile{name, path.Dir(name), strings.HasSuffix(name, "_test.go"), syntax})
	}
	return files, nil
})

// allFiles returns every Go file in the main module, regardless of build constraints.
func allFiles(t *testing.T) []sourceFile {
	t.Helper()
	files, err := parseModule()
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 100 {
		t.Fatalf("found only %d Go files; check that %s is the repository root", len(files), repoRoot)
	}
	return files
}

// productionFiles returns the non-test files in roots and their subdirectories.
func productionFiles(t *testing.T, roots ...string) (files []sourceFile) {
	t.Helper()
	requireExist(t, roots...)
	for _, f := range allFiles(t) {
		if !f.isTest && within(f.dir, roots...) {
			files = append(files, f)
		}
	}
	return files
}

// transitiveFiles returns the non-test files of the packages in dirs and of their dependencies in
// this module. Files for which include returns false are ignored, along with their imports.
func transitiveFiles(t *testing.T, include func(sourceFile) bool, dirs ...string) (files []sourceFile) {
	t.Helper()
	requireExist(t, dirs...)
	for i := 0; i < len(dirs); i++ {
		for _, f := range allFiles(t) {
			if f.isTest || f.dir != dirs[i] || !include(f) {
				continue
			}
			files = append(files, f)
			for _, dir := range f.moduleImports() {
				if !slices.Contains(dirs, dir) {
					dirs = append(dirs, dir)
				}
			}
		}
	}
	return files
}

// parseSnippet parses Go declarations without a package clause.
func parseSnippet(t *testing.T, source string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(fileSet, "snippet.go", "package p; "+source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func position(n ast.Node) token.Position { return fileSet.Position(n.Pos()) }

// sourceText formats an expression.
func sourceText(e ast.Expr) string {
	var text strings.Builder
	_ = printer.Fprint(&text, fileSet, e) // a Builder never fails
	return text.String()
}

// lastName returns "b" for the expressions a.b and b, and "" for any other expression.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.Ident:
		return e.Name
	}
	return ""
}

// qualifiedName returns "a.b" for the expression a.b if a is an identifier, and "" otherwise.
func qualifiedName(e *ast.SelectorExpr) string {
	if x, ok := e.X.(*ast.Ident); ok {
		return x.Name + "." + e.Sel.Name
	}
	return ""
}

// requireDeclared fails the test unless the package in dir declares a function, method or field
// with each name, so that a rename cannot disable a rule.
func requireDeclared(t *testing.T, dir string, names ...string) {
	t.Helper()
	declared := make(map[string]bool)
	for _, f := range productionFiles(t, dir) {
		if f.dir != dir {
			continue
		}
		for n := range ast.Preorder(f.syntax) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				declared[n.Name.Name] = true
			case *ast.StructType:
				for _, field := range n.Fields.List {
					for _, name := range field.Names {
						declared[name.Name] = true
					}
				}
			}
		}
	}
	for _, name := range names {
		if !declared[name] {
			t.Errorf("rule refers to %s, which is not declared in %s; update the rule", name, dir)
		}
	}
}
