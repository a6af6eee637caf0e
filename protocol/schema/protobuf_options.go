package schema

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// describe returns the descriptor that protoc would generate for file, which was linked from
// source. Options without a valid definition remain uninterpreted, because Confluent accepts them.
func (s *protobufSchema) describe(
	source *descriptorpb.FileDescriptorProto, file protoreflect.FileDescriptor,
) *descriptorpb.FileDescriptorProto {
	d := protodesc.ToFileDescriptorProto(file)
	forEachDeclaration(d, unescapeEnums)

	visible := map[string]bool{rootSchemaPath: true}
	for _, path := range d.Dependency {
		visible[path] = true
	}
	d.Dependency = source.Dependency
	d.PublicDependency = source.PublicDependency

	forEachOptions(d, func(scope protoreflect.FullName, owner proto.Message, options protoreflect.Message) {
		removeUninterpreted(options, func(o *descriptorpb.UninterpretedOption) bool {
			if len(o.Name) == 0 || len(o.Name) > maxDepth {
				return false
			}
			if f, ok := owner.(*descriptorpb.FieldDescriptorProto); ok && s.setEnumDefault(f, o) {
				return true
			}
			return s.encodeOption(options, o, scope, visible)
		})
	})
	return d
}

// forEachDeclaration visits a file and all its declarations.
func forEachDeclaration(d *descriptorpb.FileDescriptorProto, visit func(protoreflect.FullName, proto.Message)) {
	visit(protoreflect.FullName(d.GetPackage()), d)
	_ = walk.DescriptorProtos(d, func(name protoreflect.FullName, m proto.Message) error { // never fails
		visit(name, m)
		return nil
	})
}

// forEachOptions visits all options messages of a file.
func forEachOptions(
	d *descriptorpb.FileDescriptorProto,
	visit func(scope protoreflect.FullName, owner proto.Message, options protoreflect.Message),
) {
	forEachDeclaration(d, func(name protoreflect.FullName, owner proto.Message) {
		m := owner.ProtoReflect()
		if f := m.Descriptor().Fields().ByName("options"); m.Has(f) {
			visit(name, owner, m.Mutable(f).Message())
		}

		message, _ := owner.(*descriptorpb.DescriptorProto)
		for _, r := range message.GetExtensionRange() {
			if r.Options != nil {
				visit(name, r, r.Options.ProtoReflect())
			}
		}
	})
}

func uninterpretedOptions(options protoreflect.Message) protoreflect.List {
	return options.Mutable(options.Descriptor().Fields().ByName("uninterpreted_option")).List()
}

// removeUninterpreted deletes the uninterpreted options for which remove returns true.
func removeUninterpreted(options protoreflect.Message, remove func(*descriptorpb.UninterpretedOption) bool) {
	list := uninterpretedOptions(options)
	n := 0
	for v := range elements(list) {
		if !remove(v.Message().Interface().(*descriptorpb.UninterpretedOption)) {
			list.Set(n, v)
			n++
		}
	}
	list.Truncate(n)
}

// setEnumDefault applies o if it is the default of an enum field, which the parser cannot interpret
// before linking.
func (s *protobufSchema) setEnumDefault(
	f *descriptorpb.FieldDescriptorProto, o *descriptorpb.UninterpretedOption,
) bool {
	if o.Name[0].GetIsExtension() || o.Name[0].GetNamePart() != "default" {
		return false
	}

	enum, err := s.types.FindEnumByName(protoreflect.FullName(strings.TrimPrefix(f.GetTypeName(), ".")))
	if err != nil || findEnumValue(enum.Descriptor(), o.GetIdentifierValue()) == nil {
		return false
	}
	f.DefaultValue = o.IdentifierValue
	return true
}

// encodeOption appends a custom option to the unknown fields of options and reports whether it
// succeeded. It translates "(a).b = 1" to the text format "[a]:{b:1}".
func (s *protobufSchema) encodeOption(
	options protoreflect.Message, o *descriptorpb.UninterpretedOption, scope protoreflect.FullName,
	visible map[string]bool,
) bool {
	var names []string
	for _, part := range o.Name {
		name := part.GetNamePart()
		if part.GetIsExtension() {
			extension := s.findExtension(name, scope)
			if extension == nil || !visible[extension.ParentFile().Path()] {
				return false
			}
			name = "[" + string(extension.FullName()) + "]"
		}
		names = append(names, name)
	}

	text := strings.Join(names, ":{") + ":" + optionValueText(o) + strings.Repeat("}", len(names)-1)
	value := options.New().Interface()
	decoder := prototext.UnmarshalOptions{Resolver: s.types, AllowPartial: true, RecursionLimit: maxDepth}
	if !o.Name[0].GetIsExtension() || decoder.Unmarshal([]byte(text), value) != nil {
		return false
	}

	b, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.MarshalAppend(options.GetUnknown(), value)
	if err == nil {
		options.SetUnknown(b)
	}
	return err == nil
}

// findExtension searches scope and its parents. It returns nil if name is not found.
func (s *protobufSchema) findExtension(name string, scope protoreflect.FullName) protoreflect.Descriptor {
	name, absolute := strings.CutPrefix(name, ".")
	if absolute {
		scope = ""
	}
	for ; ; scope = scope.Parent() {
		if t, err := s.types.FindExtensionByName(scope.Append(protoreflect.Name(name))); err == nil {
			return t.TypeDescriptor()
		}
		if scope == "" {
			return nil
		}
	}
}

func optionValueText(o *descriptorpb.UninterpretedOption) string {
	switch {
	case o.IdentifierValue != nil:
		return o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return fmt.Sprint(o.GetPositiveIntValue())
	case o.NegativeIntValue != nil:
		return fmt.Sprint(o.GetNegativeIntValue())
	case o.DoubleValue != nil:
		return fmt.Sprint(o.GetDoubleValue())
	case o.AggregateValue != nil:
		return "{" + o.GetAggregateValue() + "}"
	}
	return strconv.Quote(string(o.StringValue))
}

// withoutExtensions returns a copy of d without extensions, extension ranges and custom options.
func withoutExtensions(d *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	d = proto.CloneOf(d)
	d.Extension = nil
	forEachDeclaration(d, func(_ protoreflect.FullName, m proto.Message) {
		if m, ok := m.(*descriptorpb.DescriptorProto); ok {
			m.Extension = nil
			m.ExtensionRange = nil
		}
	})
	removeCustomOptions(d)
	return d
}

// removeCustomOptions removes all custom options except Confluent's metadata.
func removeCustomOptions(d *descriptorpb.FileDescriptorProto) {
	const confluentMetaNumber = 1088
	forEachOptions(d, func(_ protoreflect.FullName, _ proto.Message, options protoreflect.Message) {
		var retained []byte
		for b := options.GetUnknown(); len(b) > 0; {
			number, _, n := protowire.ConsumeField(b) // validated during decoding
			if number == confluentMetaNumber {
				retained = append(retained, b[:n]...)
			}
			b = b[n:]
		}
		options.SetUnknown(retained)

		removeUninterpreted(options, func(o *descriptorpb.UninterpretedOption) bool {
			return len(o.Name) == 0 || !strings.HasPrefix(o.Name[0].GetNamePart(), "confluent.")
		})
	})
}
