package schema

import (
	"iter"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// protobufChecker applies Confluent's compatibility rules. Messages match by name and fields by
// number.
type protobufChecker struct {
	checker[protoreflect.MessageDescriptor]
}

func (s *protobufSchema) incompatibilities(writer typedSchema, _ bool) []string {
	var c protobufChecker
	r, w := s.file, writer.(*protobufSchema).file
	if r.Package() != w.Package() {
		c.reportf("PACKAGE_CHANGED", "the package", "the reader uses %q, but the writer uses %q", r.Package(), w.Package())
	}

	c.matchMessages(r.Messages(), w.Messages())
	reasons := c.run(c.compareMessages)
	for i, reason := range reasons {
		reasons[i] = unescapeText(reason)
	}
	return reasons
}

// elements iterates over a protoreflect list.
func elements[T any](list interface {
	Len() int
	Get(int) T
},
) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range list.Len() {
			if !yield(list.Get(i)) {
				return
			}
		}
	}
}

// matchMessages requires a reader for each message that the writer declares.
func (c *protobufChecker) matchMessages(readers, writers protoreflect.MessageDescriptors) {
	for w := range elements(writers) {
		switch r := readers.ByName(w.Name()); {
		case w.IsMapEntry(): // compared through its field
		case isPlaceholder(string(w.Name())): // never the type of a record
		case r == nil:
			c.reportf("MESSAGE_REMOVED", w.FullName(), "the reader does not declare the message")
		default:
			c.enqueue(r, w)
			c.matchMessages(r.Messages(), w.Messages())
		}
	}
}

func (c *protobufChecker) compareMessages(r, w protoreflect.MessageDescriptor) {
	c.charge(r.Fields().Len() + w.Fields().Len())
	for written := range elements(w.Fields()) {
		read := r.Fields().ByNumber(written.Number())
		if read != nil {
			c.compareFields(read, written)
		} else if written.Cardinality() == protoreflect.Required {
			c.reportf("REQUIRED_FIELD_REMOVED", written.FullName(), "the reader does not have the required field")
		}

		if name := oneofName(written); name != "" && r.Oneofs().ByName(name) != nil && oneofName(read) != name {
			c.reportf("ONEOF_FIELD_REMOVED", written.FullName(), "the reader's oneof %s does not have the field", name)
		}
	}

	for read := range elements(r.Fields()) {
		if read.Cardinality() == protoreflect.Required && w.Fields().ByNumber(read.Number()) == nil {
			c.reportf("REQUIRED_FIELD_ADDED", read.FullName(), "the writer does not have the required field")
		}
	}

	for oneof := range elements(r.Oneofs()) {
		c.compareOneof(oneof, w)
	}
}

// oneofName returns the name of the declared oneof that contains f, or "". f may be nil.
func oneofName(f protoreflect.FieldDescriptor) protoreflect.Name {
	if f == nil || f.ContainingOneof() == nil || f.ContainingOneof().IsSynthetic() {
		return ""
	}
	return f.ContainingOneof().Name()
}

// compareOneof rejects a reader's oneof if the writer can set several of its fields together.
func (c *protobufChecker) compareOneof(oneof protoreflect.OneofDescriptor, w protoreflect.MessageDescriptor) {
	var first protoreflect.FieldDescriptor
	for read := range elements(oneof.Fields()) {
		switch written := w.Fields().ByNumber(read.Number()); {
		case written == nil:
			// The writer never sets this field.
		case first == nil:
			first = written
		case oneofName(first) != oneofName(written):
			c.reportf("FIELD_MOVED_TO_EXISTING_ONEOF", oneof.FullName(),
				"the writer can set both %s and %s", first.Name(), written.Name())
		case oneofName(first) == "":
			c.reportf("MULTIPLE_FIELDS_MOVED_TO_ONEOF", oneof.FullName(),
				"the writer can set both %s and %s", first.Name(), written.Name())
		}
	}
}

func (c *protobufChecker) compareFields(r, w protoreflect.FieldDescriptor) {
	const typesDiffer = "the reader's type %s cannot read the writer's type %s"
	switch {
	case kindClass(r.Kind()) != kindClass(w.Kind()):
		rule := "FIELD_KIND_CHANGED"
		if r.Message() == nil && w.Message() == nil {
			rule = "FIELD_SCALAR_KIND_CHANGED"
		}
		c.reportf(rule, r.FullName(), typesDiffer, r.Kind(), w.Kind())
	case isNumeric(r.Kind()) && r.IsList() != w.IsList():
		c.reportf("FIELD_NUMERIC_LABEL_CHANGED", r.FullName(),
			"the reader's field is %s, but the writer's is %s", r.Cardinality(), w.Cardinality())
	case r.Message() == nil:
		// Compatible scalars have nothing more to compare.
	case r.IsMap() && w.IsMap(), nameInPackage(r.Message()) == nameInPackage(w.Message()):
		c.enqueue(r.Message(), w.Message())
	default:
		c.reportf("FIELD_NAMED_TYPE_CHANGED", r.FullName(), typesDiffer, r.Message().FullName(), w.Message().FullName())
	}
}

// nameInPackage returns the full name of m without its package.
func nameInPackage(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()[len(m.ParentFile().Package()):]), ".")
}

// kindClass returns the same value for all kinds that can replace each other.
func kindClass(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind,
		protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	}
	return kind
}
