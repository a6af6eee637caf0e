// Package templatetest type-checks every branch of an HTML template. Without it, a reference to a
// renamed field would fail only when its branch executes, for example during an outage (ADR 56).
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

// Page is a template and what it is given.
type Page struct {
	Template  *template.Template // not executed yet: that rewrites it
	Functions template.FuncMap   // as it was parsed with
	Data      reflect.Type
	Any       reflect.Type // what fields of the type any hold; nil if there are none
}

// Check returns an error for each unknown field or method and each function call with invalid
// arguments. Recursive templates and methods with arguments are not supported.
func (p Page) Check() error {
	var faults []error
	scope{Page: p, faults: &faults}.enter(p.Template.Name(), p.Data)
	return errors.Join(faults...)
}

// Types of what has no fields, and is taken by no function that wants a certain type.
type (
	nothing struct{} // nil, and the dot of a template that is given none
	either  struct{} // one of several types
)

// scope is what is known at a place in a template. A nil type is that of what is wrong and has
// been told.
type scope struct {
	Page
	faults    *[]error
	tree      *parse.Tree
	dot       reflect.Type
	variables map[string]reflect.Type
}

func (s scope) fault(at parse.Node, format string, args ...any) {
	where, _ := s.tree.ErrorContext(at)
	*s.faults = append(*s.faults, fmt.Errorf("%s: %s", where, fmt.Sprintf(format, args...)))
}

// enter checks the template of a name.
func (s scope) enter(name string, dot reflect.Type) {
	t := s.Template.Lookup(name)
	if t == nil {
		*s.faults = append(*s.faults, fmt.Errorf("there is no template %q", name))
		return
	}
	s.tree, s.dot, s.variables = t.Tree, dot, map[string]reflect.Type{"$": dot}
	s.list(t.Tree.Root)
}

// inner is a scope whose variables end with it.
func (s scope) inner() scope {
	s.variables = maps.Clone(s.variables)
	return s
}

func (s scope) list(l *parse.ListNode) {
	if l == nil {
		return
	}
	for _, n := range l.Nodes {
		switch n := n.(type) {
		case *parse.ActionNode:
			s.pipe(n.Pipe)
		case *parse.TemplateNode:
			s.enter(n.Name, s.pipe(n.Pipe))
		case *parse.IfNode:
			s.inner().branch(&n.BranchNode)
		case *parse.WithNode:
			s.inner().branch(&n.BranchNode)
		case *parse.RangeNode:
			s.inner().branch(&n.BranchNode)
		}
	}
}

// branch checks both ways of if, with and range.
func (s scope) branch(b *parse.BranchNode) {
	t := s.pipe(b.Pipe)
	s.inner().list(b.ElseList)
	switch b.NodeType {
	case parse.NodeWith:
		s.dot = t
	case parse.NodeRange:
		s.dot = s.element(b.Pipe, t)
	}
	s.list(b.List)
}

// element is the type of what a range goes through, and gives its variables theirs.
func (s scope) element(p *parse.PipeNode, of reflect.Type) reflect.Type {
	if of == nil {
		return nil
	}
	if of.Kind() != reflect.Slice {
		s.fault(p, "%v is no slice", of)
		return nil
	}
	for i, v := range p.Decl {
		if s.variables[v.Ident[0]] = of.Elem(); i < len(p.Decl)-1 {
			s.variables[v.Ident[0]] = reflect.TypeFor[int]()
		}
	}
	return of.Elem()
}

// pipe is the type of a pipeline, which its variables get.
func (s scope) pipe(p *parse.PipeNode) (t reflect.Type) {
	if p == nil {
		return reflect.TypeFor[nothing]()
	}
	var piped []reflect.Type
	for _, c := range p.Cmds {
		t = s.command(c, piped)
		piped = []reflect.Type{t}
	}
	for _, v := range p.Decl {
		if was := s.variables[v.Ident[0]]; p.IsAssign && was != t {
			s.fault(p, "%v is %v, not %v", v, was, t) // what follows the branch would not know
		}
		s.variables[v.Ident[0]] = t
	}
	return t
}

func (s scope) command(c *parse.CommandNode, piped []reflect.Type) reflect.Type {
	var args []reflect.Type
	for _, n := range c.Args[1:] {
		args = append(args, s.value(n))
	}
	args = append(args, piped...)
	if f, is := c.Args[0].(*parse.IdentifierNode); is {
		return s.call(f, args)
	}
	if len(args) > 0 {
		s.fault(c, "%v is no function", c.Args[0])
	}
	return s.value(c.Args[0])
}

func (s scope) value(n parse.Node) reflect.Type {
	switch n := n.(type) {
	case *parse.DotNode:
		return s.dot
	case *parse.FieldNode:
		return s.field(n, s.dot, n.Ident)
	case *parse.VariableNode:
		return s.field(n, s.variables[n.Ident[0]], n.Ident[1:])
	case *parse.ChainNode:
		return s.field(n, s.value(n.Node), n.Field)
	case *parse.PipeNode:
		return s.pipe(n)
	case *parse.IdentifierNode:
		return s.call(n, nil)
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
	return reflect.TypeFor[nothing]()
}

// field is the type at the end of a path of names.
func (s scope) field(at parse.Node, t reflect.Type, path []string) reflect.Type {
	if t == nil || len(path) == 0 {
		return t
	}
	if m, ok := t.MethodByName(path[0]); ok {
		params := m.Type.NumIn()
		if t.Kind() != reflect.Interface {
			params-- // the receiver
		}
		if params != 0 || m.Type.NumOut() != 1 {
			s.fault(at, "method %s of %v must take no arguments and return one value", m.Name, t)
			return nil
		}
		return s.field(at, m.Type.Out(0), path[1:])
	}
	if _, ok := reflect.PointerTo(t).MethodByName(path[0]); ok {
		s.fault(at, "%v has a method %s with a pointer receiver; pass a pointer to the template", t, path[0])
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
		s.fault(at, "%v has no field %s", t, path[0])
		return nil
	}
	if f.Type == reflect.TypeFor[any]() && s.Any != nil {
		f.Type = s.Any
	}
	return s.field(at, f.Type, path[1:])
}

// call is the type of what a function returns.
func (s scope) call(name *parse.IdentifierNode, args []reflect.Type) reflect.Type {
	f := reflect.TypeOf(s.Functions[name.Ident])
	if f == nil {
		return s.builtIn(name, args)
	}
	if f.NumIn() != len(args) {
		s.fault(name, "%s takes %d arguments, not %d", name, f.NumIn(), len(args))
		return nil
	}
	for i, t := range args {
		if in := f.In(i); t != nil && !t.AssignableTo(in) && t != reflect.PointerTo(in) {
			s.fault(name, "%s takes %v, not %v", name, in, t)
		}
	}
	return f.Out(0)
}

// builtIn is the type of what a function of templates themselves returns.
func (s scope) builtIn(name *parse.IdentifierNode, args []reflect.Type) reflect.Type {
	if slices.Contains(args, nil) {
		return nil
	}
	switch is, n := name.Ident, len(args); {
	case (is == "and" || is == "or") && n > 0:
		if len(slices.Compact(args)) > 1 {
			return reflect.TypeFor[either]()
		}
		return args[0]
	case is == "not" && n == 1, compares(is, args):
		return reflect.TypeFor[bool]()
	case is == "len" && n == 1 && slices.Contains(sized, args[0].Kind()):
		return reflect.TypeFor[int]()
	case is == "print", is == "printf":
		return reflect.TypeFor[string]()
	}
	s.fault(name, "%s is not known to take %v", name, args)
	return nil
}

var sized = []reflect.Kind{reflect.Array, reflect.Map, reflect.Slice, reflect.String}

// compares reports whether a function is a comparison that can be made of its arguments.
func compares(name string, args []reflect.Type) bool {
	unlike := func(t reflect.Type) bool { return sortOf(t) != sortOf(args[0]) }
	if len(args) < 2 || sortOf(args[0]) == reflect.Invalid || slices.ContainsFunc(args, unlike) {
		return false
	}
	switch name {
	case "eq", "ne":
		return name == "eq" || len(args) == 2
	case "lt", "le", "gt", "ge":
		return len(args) == 2 && sortOf(args[0]) != reflect.Bool
	}
	return false
}

// sortOf is the same for types that templates compare with each other; Invalid if with none.
func sortOf(t reflect.Type) reflect.Kind {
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
