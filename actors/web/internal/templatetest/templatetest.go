// Package templatetest type-checks every branch of an HTML template. Without it, a reference to a
// renamed field would fail only when its branch executes, for example during an outage (ADR 30).
package templatetest

import (
	"errors"
	"fmt"
	"html/template"
	"maps"
	"reflect"
	"slices"
	"strings"
	"text/template/parse"
)

// Page describes a template and the type of its data.
type Page struct {
	Template  *template.Template // must not have been executed, which rewrites its tree
	Functions template.FuncMap   // the functions that it was parsed with
	Data      reflect.Type
	Any       reflect.Type // dynamic type of fields declared as any, or nil
}

// Check returns an error for each unknown field or method, each function call with invalid or
// untyped arguments, and each printed value that has no text form, such as a pointer or a struct.
// Recursive templates and methods with arguments are not supported.
func (p Page) Check() error {
	var errs []error
	scope{Page: p, errs: &errs}.checkTemplate(p.Template.Name(), p.Data)
	return errors.Join(errs...)
}

// Placeholder types that have no fields and are not assignable to concrete parameters.
type (
	noValue       struct{} // nil, or dot in a template invoked without data
	ambiguousType struct{} // one of several types
)

// scope holds the types of dot and the variables at one point in a template. A nil type marks an
// expression whose error has already been reported.
type scope struct {
	Page
	errs      *[]error
	tree      *parse.Tree
	dot       reflect.Type
	variables map[string]reflect.Type
}

func (s scope) errorf(node parse.Node, format string, args ...any) {
	where, _ := s.tree.ErrorContext(node)
	*s.errs = append(*s.errs, fmt.Errorf("%s: %s", where, fmt.Sprintf(format, args...)))
}

// checkTemplate checks the named template with the given type of dot.
func (s scope) checkTemplate(name string, dot reflect.Type) {
	t := s.Template.Lookup(name)
	if t == nil {
		*s.errs = append(*s.errs, fmt.Errorf("no template named %q", name))
		return
	}

	s.tree = t.Tree
	s.dot = dot
	s.variables = map[string]reflect.Type{"$": dot}
	s.checkList(t.Tree.Root)
}

// childScope returns a scope whose variable declarations do not affect s.
func (s scope) childScope() scope {
	s.variables = maps.Clone(s.variables)
	return s
}

func (s scope) checkList(l *parse.ListNode) {
	if l == nil {
		return
	}

	for _, n := range l.Nodes {
		switch n := n.(type) {
		case *parse.ActionNode:
			t := s.pipelineType(n.Pipe)
			if len(n.Pipe.Decl) == 0 {
				s.checkPrintable(n, t)
			}
		case *parse.TemplateNode:
			s.checkTemplate(n.Name, s.pipelineType(n.Pipe))
		case *parse.IfNode:
			s.childScope().checkBranch(&n.BranchNode)
		case *parse.WithNode:
			s.childScope().checkBranch(&n.BranchNode)
		case *parse.RangeNode:
			s.childScope().checkBranch(&n.BranchNode)
		}
	}
}

// checkPrintable reports a type that would be printed as an address or in Go syntax.
func (s scope) checkPrintable(node parse.Node, t reflect.Type) {
	if t == nil || comparisonKind(t) != reflect.Invalid {
		return
	}
	if !t.Implements(reflect.TypeFor[fmt.Stringer]()) && !t.Implements(reflect.TypeFor[error]()) {
		s.errorf(node, "cannot print %v", t)
	}
}

// checkBranch checks both branches of an if, with or range action.
func (s scope) checkBranch(b *parse.BranchNode) {
	t := s.pipelineType(b.Pipe)
	s.childScope().checkList(b.ElseList)

	switch b.NodeType {
	case parse.NodeWith:
		s.dot = t
	case parse.NodeRange:
		s.dot = s.rangeElementType(b.Pipe, t)
	}
	s.checkList(b.List)
}

// rangeElementType returns the element type of a range pipeline and declares its variables.
func (s scope) rangeElementType(p *parse.PipeNode, sliceType reflect.Type) reflect.Type {
	if sliceType == nil {
		return nil
	}
	if sliceType.Kind() != reflect.Slice {
		s.errorf(p, "%v is not a slice", sliceType)
		return nil
	}

	for i, v := range p.Decl {
		// With two variables, the first is the index.
		s.variables[v.Ident[0]] = sliceType.Elem()
		if i < len(p.Decl)-1 {
			s.variables[v.Ident[0]] = reflect.TypeFor[int]()
		}
	}
	return sliceType.Elem()
}

// pipelineType returns the type of a pipeline and assigns it to the declared variables.
func (s scope) pipelineType(p *parse.PipeNode) (t reflect.Type) {
	if p == nil {
		return reflect.TypeFor[noValue]()
	}

	var piped []reflect.Type
	for _, c := range p.Cmds {
		t = s.commandType(c, piped)
		piped = []reflect.Type{t}
	}

	for _, v := range p.Decl {
		if previous := s.variables[v.Ident[0]]; p.IsAssign && previous != t {
			s.errorf(p, "%v is %v, not %v", v, previous, t) // the type after the branch would be ambiguous
		}
		s.variables[v.Ident[0]] = t
	}
	return t
}

func (s scope) commandType(c *parse.CommandNode, piped []reflect.Type) reflect.Type {
	var args []reflect.Type
	for _, n := range c.Args[1:] {
		args = append(args, s.valueType(n))
	}
	args = append(args, piped...)

	if f, ok := c.Args[0].(*parse.IdentifierNode); ok {
		return s.callType(f, args)
	}
	if len(args) > 0 {
		s.errorf(c, "%v is not a function", c.Args[0])
	}
	return s.valueType(c.Args[0])
}

func (s scope) valueType(n parse.Node) reflect.Type {
	switch n := n.(type) {
	case *parse.DotNode:
		return s.dot
	case *parse.FieldNode:
		return s.fieldType(n, s.dot, n.Ident)
	case *parse.VariableNode:
		return s.fieldType(n, s.variables[n.Ident[0]], n.Ident[1:])
	case *parse.ChainNode:
		return s.fieldType(n, s.valueType(n.Node), n.Field)
	case *parse.PipeNode:
		return s.pipelineType(n)
	case *parse.IdentifierNode:
		return s.callType(n, nil)
	case *parse.StringNode:
		return reflect.TypeFor[string]()
	case *parse.BoolNode:
		return reflect.TypeFor[bool]()
	case *parse.NumberNode:
		if !n.IsInt || strings.Contains(n.Text, ".") {
			return reflect.TypeFor[float64]()
		}
		return reflect.TypeFor[int]()
	}
	return reflect.TypeFor[noValue]()
}

// fieldType resolves a chain of field and method names, starting at type t.
func (s scope) fieldType(node parse.Node, t reflect.Type, path []string) reflect.Type {
	if t == nil || len(path) == 0 {
		return t
	}

	if m, ok := t.MethodByName(path[0]); ok {
		params := m.Type.NumIn()
		if t.Kind() != reflect.Interface {
			params-- // the receiver
		}
		if params != 0 || m.Type.NumOut() != 1 {
			s.errorf(node, "method %s of %v must take no arguments and return one value", m.Name, t)
			return nil
		}
		return s.fieldType(node, m.Type.Out(0), path[1:])
	}

	if _, ok := reflect.PointerTo(t).MethodByName(path[0]); ok {
		s.errorf(node, "%v has a method %s with a pointer receiver; pass a pointer to the template", t, path[0])
		return nil
	}

	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var f reflect.StructField
	if t.Kind() == reflect.Struct {
		f, _ = t.FieldByName(path[0])
	}
	if f.Type == nil || !f.IsExported() {
		s.errorf(node, "%v has no field %s", t, path[0])
		return nil
	}

	if f.Type == reflect.TypeFor[any]() && s.Any != nil {
		f.Type = s.Any
	}
	return s.fieldType(node, f.Type, path[1:])
}

// callType checks a function call and returns its result type.
func (s scope) callType(name *parse.IdentifierNode, args []reflect.Type) reflect.Type {
	f := reflect.TypeOf(s.Functions[name.Ident])
	if f == nil {
		return s.builtinType(name, args)
	}
	if f.NumIn() != len(args) {
		s.errorf(name, "%s takes %d arguments, not %d", name, f.NumIn(), len(args))
		return nil
	}

	for i, t := range args {
		switch in := f.In(i); {
		case in == reflect.TypeFor[any]():
			s.errorf(name, "%s has an untyped parameter", name)
		case t != nil && !t.AssignableTo(in) && t != reflect.PointerTo(in):
			s.errorf(name, "%s takes %v, not %v", name, in, t)
		}
	}
	return f.Out(0)
}

// builtinType checks a call to a built-in template function and returns its result type.
func (s scope) builtinType(name *parse.IdentifierNode, args []reflect.Type) reflect.Type {
	if slices.Contains(args, nil) {
		return nil
	}

	switch ident, n := name.Ident, len(args); {
	case (ident == "and" || ident == "or") && n > 0:
		if len(slices.Compact(args)) > 1 {
			return reflect.TypeFor[ambiguousType]()
		}
		return args[0]
	case ident == "not" && n == 1, isValidComparison(ident, args):
		return reflect.TypeFor[bool]()
	case ident == "len" && n == 1 && slices.Contains(kindsWithLen, args[0].Kind()):
		return reflect.TypeFor[int]()
	case ident == "print", ident == "printf":
		for _, t := range args {
			s.checkPrintable(name, t)
		}
		return reflect.TypeFor[string]()
	}
	s.errorf(name, "%s does not accept %v", name, args)
	return nil
}

var kindsWithLen = []reflect.Kind{reflect.Array, reflect.Map, reflect.Slice, reflect.String}

// isValidComparison reports whether name is a comparison function that accepts args.
func isValidComparison(name string, args []reflect.Type) bool {
	incomparable := func(t reflect.Type) bool { return comparisonKind(t) != comparisonKind(args[0]) }
	if len(args) < 2 || comparisonKind(args[0]) == reflect.Invalid || slices.ContainsFunc(args, incomparable) {
		return false
	}

	switch name {
	case "eq", "ne":
		return name == "eq" || len(args) == 2
	case "lt", "le", "gt", "ge":
		return len(args) == 2 && comparisonKind(args[0]) != reflect.Bool
	}
	return false
}

// comparisonKind maps mutually comparable types to the same kind, and other types to
// reflect.Invalid.
func comparisonKind(t reflect.Type) reflect.Kind {
	switch v := reflect.Zero(t); {
	case v.CanInt(), v.CanUint():
		return reflect.Int
	case v.CanFloat():
		return reflect.Float64
	case t.Kind() == reflect.String, t.Kind() == reflect.Bool:
		return t.Kind()
	}
	return reflect.Invalid
}
