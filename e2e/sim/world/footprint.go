package world

import (
	"reflect"
	"strings"
	"unsafe"
)

// Footprint returns the number of tasks and actors of a node, and the total length of the maps and slices that it
// references, by struct field. It omits the store, byte slices and state that only closures or stacks reference.
func (p *Process) Footprint() map[string]int {
	f := footprint{
		sizes:   map[string]int{"tasks": len(p.tasks), "actors": len(p.mailboxes)},
		visited: make(map[reference]bool),
	}
	f.visit(reflect.ValueOf(p.Node), "")
	for _, m := range p.mailboxes {
		f.visit(reflect.ValueOf(m.actor), "")
	}
	return f.sizes
}

type footprint struct {
	sizes   map[string]int
	visited map[reference]bool
}

// reference identifies a pointer or map. The type distinguishes a struct from its first field.
type reference struct {
	address unsafe.Pointer
	of      reflect.Type
	field   string
}

// visit adds the collections that v references. It attributes those outside a nested struct to field.
func (f *footprint) visit(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Map:
		f.visitReference(v, field)
	case reflect.Interface:
		f.visit(v.Elem(), field)
	case reflect.Struct:
		f.visitStruct(v, field)
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		if v.Kind() == reflect.Slice {
			f.sizes[field] += v.Len()
		}
		for i := range v.Len() {
			f.visit(v.Index(i), field)
		}
	}
}

// visitReference visits a struct once, and a collection once per field, so that the order of visits has no effect.
func (f *footprint) visitReference(v reflect.Value, field string) {
	if v.Kind() == reflect.Pointer && v.Type().Elem().Kind() == reflect.Struct {
		field = v.Type().String()
	}

	r := reference{address: v.UnsafePointer(), of: v.Type(), field: field}
	if v.IsNil() || f.visited[r] {
		return
	}
	f.visited[r] = true

	if v.Kind() == reflect.Pointer {
		f.visit(v.Elem(), field)
		return
	}

	f.sizes[field] += v.Len()
	for entries := v.MapRange(); entries.Next(); {
		f.visit(entries.Value(), field)
	}
}

func (f *footprint) visitStruct(v reflect.Value, field string) {
	switch t := v.Type(); {
	case strings.Contains(t.PkgPath(), "/e2e/"), strings.HasSuffix(t.PkgPath(), "storage/memory"),
		strings.HasPrefix(t.PkgPath(), "google.golang.org/"):
		// Skip the simulator and the store, which are not node state, and Protobuf messages, which
		// reference global descriptors.
	case t.PkgPath() == "sync/atomic" && strings.HasPrefix(t.Name(), "Pointer["):
		target := t.Field(0).Type.Elem().Elem() // The first field has the type [0]*T.
		f.visit(reflect.NewAt(target, v.FieldByName("v").UnsafePointer()), field)
	default:
		for i := range t.NumField() {
			if member := v.Field(i); !member.IsZero() {
				f.visit(member, t.String()+"."+t.Field(i).Name)
			}
		}
	}
}
