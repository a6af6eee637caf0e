package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"reflect"
	"slices"
	"strings"
)

// sourceFile is a parsed Go file.
type sourceFile struct {
	*ast.File
	path string
}

func (f sourceFile) dir() string { return path.Dir(f.path) }

func isTestFile(name string) bool { return strings.HasSuffix(name, "_test.go") }

func isProductionFile(name string) bool { return path.Ext(name) == ".go" && !isTestFile(name) }

// listFiles returns the selected files below roots. It skips a root that does not exist.
func listFiles(tree fs.FS, selects func(name string) bool, roots ...string) (names []string, err error) {
	for _, root := range roots {
		err := fs.WalkDir(tree, root, func(name string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() && selects(name) {
				names = append(names, name)
			}
			return err
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return names, nil
}

// parseFiles parses the selected files below roots, regardless of their build tags.
func parseFiles(tree fs.FS, selects func(name string) bool, roots ...string) (files []sourceFile, err error) {
	names, err := listFiles(tree, selects, roots...)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return nil, err
		}
		syntax, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		files = append(files, sourceFile{syntax, name})
	}
	return files, nil
}

// identifier returns the name that e ends in, such as T for *pkg.T, or "" for other expressions.
func identifier(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.StarExpr:
		return identifier(e.X)
	case *ast.IndexExpr:
		return identifier(e.X)
	}
	return ""
}

// fieldsOf returns a struct's fields or an interface's methods.
func fieldsOf(typ ast.Expr) []*ast.Field {
	switch typ := typ.(type) {
	case *ast.StructType:
		return slices.Clone(typ.Fields.List)
	case *ast.InterfaceType:
		return slices.Clone(typ.Methods.List)
	}
	return nil
}

// jsonTag returns the name in a field's JSON tag, or "" if it has none.
func jsonTag(field *ast.Field) string {
	if field.Tag == nil {
		return ""
	}
	name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
	return name
}

// constant is a package-level constant.
type constant struct {
	name, typ string
	value     string // the expression, or the name if the expression is implicit
	comment   string
}

func constants(files []sourceFile) (all []constant) {
	for _, f := range files {
		for _, declaration := range f.Decls {
			if group, ok := declaration.(*ast.GenDecl); ok && group.Tok == token.CONST {
				all = append(all, constantsOf(group)...)
			}
		}
	}
	return all
}

func constantsOf(group *ast.GenDecl) (all []constant) {
	for _, spec := range group.Specs {
		spec := spec.(*ast.ValueSpec)
		comment := spec.Doc.Text() + spec.Comment.Text()
		if len(group.Specs) == 1 {
			comment += group.Doc.Text()
		}

		for i, name := range spec.Names {
			c := constant{name: name.Name, typ: identifier(spec.Type), value: name.Name, comment: comment}
			if i < len(spec.Values) {
				c.value = types.ExprString(spec.Values[i])
			}
			all = append(all, c)
		}
	}
	return all
}
