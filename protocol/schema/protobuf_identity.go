package schema

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

func (s *protobufSchema) identity() identity { return s.identityOf(proto.CloneOf(s.descriptor)) }

// inheritedIdentity implements Parsed.InheritedIdentity for a descriptor.
func (s *protobufSchema) inheritedIdentity() identity {
	d := proto.CloneOf(s.descriptor)
	removeCustomOptions(d)
	return s.identityOf(d)
}

// identityOf removes the details in which parsers and printers differ from d, and hashes the rest.
// Afterwards, d is not a valid descriptor.
func (s *protobufSchema) identityOf(d *descriptorpb.FileDescriptorProto) identity {
	s.unifyOptions(d)
	removeImports(d, s.files.isMissing)
	d.Dependency = []string{importStatements(d, true)}
	d.PublicDependency = nil

	encode := func(normalize bool) string {
		forEachDeclaration(d, func(name protoreflect.FullName, m proto.Message) {
			unifyDeclaration(m, normalize)
			if normalize {
				sortDeclaration(name, m)
			}
		})
		b, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(d)
		if err != nil {
			return s.text
		}
		return string(b)
	}

	plain := encode(false) // must precede the sorting
	return newIdentity(plain, encode(true))
}

func sortByName[T interface{ GetName() string }](items []T) {
	slices.SortFunc(items, func(a, b T) int { return cmp.Compare(a.GetName(), b.GetName()) })
}

func unifyDeclaration(m proto.Message, sortFields bool) {
	switch m := m.(type) {
	case *descriptorpb.FileDescriptorProto:
		sortByName(m.Extension)
	case *descriptorpb.DescriptorProto:
		// The message indexes cover the placeholders and the order of nested messages.
		m.NestedType = slices.DeleteFunc(m.NestedType, func(nested *descriptorpb.DescriptorProto) bool {
			return isPlaceholder(nested.GetName()) && proto.Equal(nested, &descriptorpb.DescriptorProto{Name: nested.Name})
		})

		sortByName(m.NestedType)
		sortByName(m.Extension)
		orderFields(m.Field, sortFields)
		renumberOneofs(m)
		if m.GetOptions().GetMapEntry() {
			for _, f := range m.Field {
				f.Options = nil // protoc copies the features of the map field
			}
		}
	case *descriptorpb.FieldDescriptorProto:
		if m.GetJsonName() == camelCase(m.GetName()) || m.Extendee != nil {
			m.JsonName = nil
		}
	}
}

// renumberOneofs orders oneofs by their first field, and removes those of proto3 optional fields.
func renumberOneofs(m *descriptorpb.DescriptorProto) {
	var oneofs []*descriptorpb.OneofDescriptorProto
	positions := map[int32]*int32{}
	for _, f := range m.Field {
		if f.OneofIndex == nil || f.GetProto3Optional() {
			f.OneofIndex = nil
			continue
		}

		if positions[*f.OneofIndex] == nil {
			positions[*f.OneofIndex] = new(int32(len(oneofs)))
			oneofs = append(oneofs, m.OneofDecl[*f.OneofIndex])
		}
		f.OneofIndex = positions[*f.OneofIndex]
	}
	m.OneofDecl = oneofs
}

// aggregateTokens matches the tokens of an option value, except for the optional separators.
var aggregateTokens = regexp.MustCompile(commentsAndStrings.String() + `|[^\s,;:"']+`)

// unifyOptions gives equal options one encoding. Like the printer, it discards encoded options that
// have no definition.
func (s *protobufSchema) unifyOptions(d *descriptorpb.FileDescriptorProto) {
	if s.checkOptionSizes(d) != nil {
		return
	}

	decoder := proto.UnmarshalOptions{
		RecursionLimit: maxDepth, Resolver: s.types, AllowPartial: true, Merge: true, DiscardUnknown: true,
	}
	forEachOptions(d, func(_ protoreflect.FullName, owner proto.Message, options protoreflect.Message) {
		custom := options.GetUnknown()
		options.SetUnknown(nil)
		if decoder.Unmarshal(custom, options.Interface()) != nil {
			options.SetUnknown(custom)
		}

		for v := range elements(uninterpretedOptions(options)) {
			if o := v.Message().Interface().(*descriptorpb.UninterpretedOption); o.AggregateValue != nil {
				o.AggregateValue = new(strings.Join(aggregateTokens.FindAllString(*o.AggregateValue, -1), " "))
			}
		}

		if m := owner.ProtoReflect(); proto.Size(options.Interface()) == 0 {
			m.Clear(m.Descriptor().Fields().ByName("options"))
		}
	})
}
