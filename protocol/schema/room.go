package schema

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
)

// message counts what a message of Protobuf's becomes in JSON, about, until there is no room. The
// names of its fields are in JSON again for each message, which may have been a few bytes.
func (r *room) message(m protoreflect.Message, known *few) {
	if of := m.Descriptor(); of.FullName() == "google.protobuf.Any" {
		kind, value := m.Get(of.Fields().ByNumber(1)), m.Get(of.Fields().ByNumber(2))
		one := &anypb.Any{TypeUrl: kind.String(), Value: value.Bytes()}
		if in, err := anypb.UnmarshalNew(one, proto.UnmarshalOptions{Resolver: known}); err == nil {
			m = in.ProtoReflect()
		}
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		r.left -= len(f.TextName())
		switch {
		case f.IsList():
			for i := 0; i < v.List().Len() && r.left >= 0; i++ {
				r.value(f, v.List().Get(i), known)
			}
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				r.left -= len(key.String())
				r.value(f.MapValue(), v, known)
				return r.left >= 0
			})
		default:
			r.value(f, v, known)
		}
		return r.left >= 0
	})
}

// value counts a value of a field.
func (r *room) value(f protoreflect.FieldDescriptor, v protoreflect.Value, known *few) {
	r.left -= 8
	switch v := v.Interface().(type) {
	case string:
		r.left -= len(v)
	case []byte:
		r.left -= len(v)
	case protoreflect.EnumNumber:
		if symbol := f.Enum().Values().ByNumber(v); symbol != nil {
			r.left -= len(symbol.Name())
		}
	case protoreflect.Message:
		r.message(v, known)
	}
}
