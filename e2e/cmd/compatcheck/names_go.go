package main

import (
	"go/ast"
	"io/fs"
	"slices"
	"strings"
)

// readJSONFields adds the tagged fields of the structs below dir, which define the JSON that has no
// OpenAPI schema, such as the CLI's output.
//
// A field must remain in its type. Types are internal, so the fields of a renamed or moved type
// only have to remain in some type.
func readJSONFields(tree fs.FS, dir string, into nameSet) error {
	files, err := parseFiles(tree, isProductionFile, dir)
	if err != nil {
		return err
	}

	types := map[string]*ast.StructType{} // by directory and name
	for _, f := range files {
		for n := range ast.Preorder(f.File) {
			switch n := n.(type) {
			case *ast.StructType:
				for _, field := range jsonFields(n, nil) {
					into.add(publicName{kind: "JSON field", text: field})
				}
			case *ast.TypeSpec:
				if s, isStruct := n.Type.(*ast.StructType); isStruct {
					types[f.dir()+"."+n.Name.Name] = s
				}
			}
		}
	}

	for typeName, s := range types {
		typeDir, _, _ := strings.Cut(typeName, ".")
		owner := publicName{text: typeName}
		into.add(owner)
		for _, field := range jsonFields(s, func(name string) *ast.StructType { return types[typeDir+"."+name] }) {
			anywhere := publicName{kind: "JSON field", text: field}
			into.add(publicName{kind: "JSON field (" + typeName + ")", text: field}, owner, anywhere)
		}
	}
	return nil
}

// jsonFields returns the names in the JSON tags of s. If findType is not nil, it includes the
// fields of the structs that s embeds from its own package.
func jsonFields(s *ast.StructType, findType func(name string) *ast.StructType) (names []string) {
	for _, field := range s.Fields.List {
		name := jsonTag(field)
		localType, isLocal := field.Type.(*ast.Ident)
		isEmbedded := name == "" && len(field.Names) == 0
		if isEmbedded && isLocal && findType != nil && findType(localType.Name) != nil {
			names = append(names, jsonFields(findType(localType.Name), findType)...)
		} else if name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

// readGoAPI adds the exported names of the packages below dir, with their fields and methods.
func readGoAPI(tree fs.FS, dir string, into nameSet) error {
	files, err := parseFiles(tree, isProductionFile, dir)
	if err != nil {
		return err
	}

	for _, f := range files {
		// The path is a name, or a type and one of its members.
		add := func(path ...string) {
			if slices.ContainsFunc(path, func(name string) bool { return !ast.IsExported(name) }) {
				return
			}
			name := publicName{kind: "Go name", text: f.Name.Name + "." + path[0]}
			if len(path) == 1 {
				into.add(name)
			} else {
				into.add(publicName{kind: name.kind, text: name.text + "." + path[1]}, name)
			}
		}
		ast.Inspect(f.File, func(n ast.Node) bool { return visitDeclaration(n, add) })
	}
	return nil
}

// visitDeclaration calls add for each name that n declares. It reports whether n may contain
// further top-level declarations.
func visitDeclaration(n ast.Node, add func(path ...string)) bool {
	switch n := n.(type) {
	case *ast.File, *ast.GenDecl:
		return true
	case *ast.FuncDecl:
		if n.Recv == nil {
			add(n.Name.Name)
		} else {
			add(identifier(n.Recv.List[0].Type), n.Name.Name)
		}
	case *ast.ValueSpec:
		for _, name := range n.Names {
			add(name.Name)
		}
	case *ast.TypeSpec:
		add(n.Name.Name)
		for _, member := range members(n.Type) {
			add(n.Name.Name, member)
		}
	}
	return false
}

// members returns the names of a struct's fields or an interface's methods.
func members(typ ast.Expr) (names []string) {
	for _, field := range fieldsOf(typ) {
		if len(field.Names) == 0 {
			names = append(names, identifier(field.Type))
		}
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
	}
	return names
}
