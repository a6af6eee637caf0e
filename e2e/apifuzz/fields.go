package apifuzz

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// field identifies a settable value in a request. The first element represents an array's elements.
type field struct {
	path  string
	steps []int // struct field indexes, stepFirstElement or stepDereference
	typ   reflect.Type
}

// Special values in field.steps.
const (
	stepFirstElement = -1
	stepDereference  = -2
)

// requestShape describes an API version, a valid request variant and its settable fields.
type requestShape struct {
	key     kmsg.Key
	version int16
	variant validreq.Variant
	fields  []field
}

func (s requestShape) String() string {
	return fmt.Sprintf("%s v%d%s", s.key.Name(), s.version, s.variant)
}

// requestShapes returns the shapes of all supported requests.
func requestShapes() (all []requestShape) {
	for _, known := range handler.APIs() {
		key := known.Key
		for version := known.Min; version <= known.Max; version++ {
			s := requestShape{key: key, version: version}
			s.collectFields(reflect.TypeOf(kmsg.RequestForKey(int16(key))).Elem(), field{})
			for _, s.variant = range validreq.Variants(key, version) {
				all = append(all, s)
			}
		}
	}
	return all
}

// collectFields recursively adds the settable fields of t, except the request's Version.
func (s *requestShape) collectFields(t reflect.Type, f field) {
	f.typ = t
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		s.fields = append(s.fields, f)
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			member := t.Field(i)
			isRequestVersion := f.path == "" && member.Name == "Version"
			if member.IsExported() && !isRequestVersion {
				s.collectFields(member.Type, f.child("."+member.Name, i))
			}
		}
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		s.fields = append(s.fields, f)
		s.collectFields(t.Elem(), f.child("[0]", stepFirstElement))
	case t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct:
		s.fields = append(s.fields, f)
		s.collectFields(t.Elem(), f.child("*", stepDereference))
	default:
		s.fields = append(s.fields, f)
	}
}

func (f field) child(name string, step int) field {
	return field{path: f.path + name, steps: append(append([]int(nil), f.steps...), step)}
}

// resolve returns the field's value in r, allocating missing parents.
func (f field) resolve(h *validreq.Client, r kmsg.Request) reflect.Value {
	v := reflect.ValueOf(r).Elem()
	name := ""
	for _, step := range f.steps {
		switch step {
		case stepDereference:
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
				h.Fill(v.Elem(), name)
			}
			v = v.Elem()
		case stepFirstElement:
			if v.Len() == 0 {
				h.Fill(v, name)
			}
			v = v.Index(0)
		default:
			name = v.Type().Field(step).Name
			v = v.Field(step)
		}
	}
	return v
}
