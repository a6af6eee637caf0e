package apifuzz

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// field is a place in a request that can be set: its path from the root, and how to reach it in a
// request of the same shape. Elements of an array are reached through its first.
type field struct {
	path string
	at   []int // index of a struct's field; -1 for the first element, -2 for what a pointer points to
	is   reflect.Type
}

// steps of field.at that are no struct's field.
const (
	element = -1
	pointed = -2
)

// shape is a request of one version, asked in one of the honest ways, and what can be set in it.
type shape struct {
	key     kmsg.Key
	version int16
	way     validreq.Way
	fields  []field
}

func (s shape) String() string {
	return fmt.Sprintf("%s v%d%s", s.key.Name(), s.version, s.way)
}

// shapes are all requests that a node speaks.
func shapes() (all []shape) {
	for _, known := range handler.APIs() {
		key := known.Key
		for version := known.Min; version <= known.Max; version++ {
			s := shape{key: key, version: version}
			s.walk(reflect.TypeOf(kmsg.RequestForKey(int16(key))).Elem(), field{})
			for _, s.way = range validreq.WaysOf(key, version) {
				all = append(all, s)
			}
		}
	}
	return all
}

// walk collects what can be set below a type. Version is the request's own.
func (s *shape) walk(t reflect.Type, f field) {
	f.is = t
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		s.fields = append(s.fields, f)
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			if name := t.Field(i).Name; t.Field(i).IsExported() && !(f.path == "" && name == "Version") {
				s.walk(t.Field(i).Type, f.below("."+name, i))
			}
		}
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		s.fields = append(s.fields, f)
		s.walk(t.Elem(), f.below("[0]", element))
	case t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct:
		s.fields = append(s.fields, f)
		s.walk(t.Elem(), f.below("*", pointed))
	default:
		s.fields = append(s.fields, f)
	}
}

func (f field) below(name string, step int) field {
	return field{path: f.path + name, at: append(append([]int(nil), f.at...), step)}
}

// in finds the field in a request. What it is in is made if the request has none.
func (f field) in(h *validreq.Client, r kmsg.Request) reflect.Value {
	v, name := reflect.ValueOf(r).Elem(), ""
	for _, step := range f.at {
		switch step {
		case pointed:
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
				h.Fill(v.Elem(), name)
			}
			v = v.Elem()
		case element:
			if v.Len() == 0 {
				h.Fill(v, name)
			}
			v = v.Index(0)
		default:
			name, v = v.Type().Field(step).Name, v.Field(step)
		}
	}
	return v
}
