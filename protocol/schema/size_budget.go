package schema

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
)

// chargeMessage deducts the estimated JSON size of m, stopping when the budget is exhausted. JSON
// repeats field names, so it can be much larger than the Protobuf encoding.
func (b *sizeBudget) chargeMessage(m protoreflect.Message, resolver *limitedResolver) {
	if of := m.Descriptor(); of.FullName() == "google.protobuf.Any" {
		kind, value := m.Get(of.Fields().ByNumber(1)), m.Get(of.Fields().ByNumber(2))
		one := &anypb.Any{TypeUrl: kind.String(), Value: value.Bytes()}
		if in, err := anypb.UnmarshalNew(one, proto.UnmarshalOptions{Resolver: resolver}); err == nil {
			m = in.ProtoReflect()
		}
	}

	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		b.remaining -= len(f.TextName())
		switch {
		case f.IsList():
			for i := 0; i < v.List().Len() && b.remaining >= 0; i++ {
				b.chargeValue(f, v.List().Get(i), resolver)
			}
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				b.remaining -= len(key.String())
				b.chargeValue(f.MapValue(), v, resolver)
				return b.remaining >= 0
			})
		default:
			b.chargeValue(f, v, resolver)
		}
		return b.remaining >= 0
	})
}

// chargeValue deducts the estimated JSON size of a field value.
func (b *sizeBudget) chargeValue(f protoreflect.FieldDescriptor, v protoreflect.Value, resolver *limitedResolver) {
	b.remaining -= 8
	switch v := v.Interface().(type) {
	case string:
		b.remaining -= len(v)
	case []byte:
		b.remaining -= len(v)
	case protoreflect.EnumNumber:
		if symbol := f.Enum().Values().ByNumber(v); symbol != nil {
			b.remaining -= len(symbol.Name())
		}
	case protoreflect.Message:
		b.chargeMessage(v, resolver)
	}
}
