package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A map or group field generates a nested message. protoc counts that message in the message
// indexes, whereas Confluent's Java library counts only the message blocks of the text. Both agree
// if the generated messages come last, so Troupe prints them there. An empty placeholder message
// occupies each vacated index that the producer counts. See ADR 34.

// placeholderPrefix starts the name of a placeholder. It is part of the stored text.
const placeholderPrefix = "TroupeReservedIndex"

func isPlaceholder(name string) bool { return strings.HasPrefix(name, placeholderPrefix) }

// messageSet is a set of message names.
type messageSet map[protoreflect.FullName]bool

// generatedMessages returns the map entries and groups of d.
func generatedMessages(d *descriptorpb.FileDescriptorProto) messageSet {
	generated := messageSet{}
	forEachDeclaration(d, func(name protoreflect.FullName, m proto.Message) {
		switch m := m.(type) {
		case *descriptorpb.DescriptorProto:
			if m.GetOptions().GetMapEntry() {
				generated[name] = true
			}
		case *descriptorpb.FieldDescriptorProto:
			if m.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
				generated[name.Parent().Append(protoreflect.FullName(m.GetTypeName()).Name())] = true
			}
		}
	})
	return generated
}

// moveGeneratedMessages moves generated messages after their declared siblings. Each leaves a
// placeholder, unless it is in uncounted or no declared message follows it.
func moveGeneratedMessages(d *descriptorpb.FileDescriptorProto, uncounted messageSet) {
	generated := generatedMessages(d)
	forEachDeclaration(d, func(scope protoreflect.FullName, m proto.Message) {
		parent, ok := m.(*descriptorpb.DescriptorProto)
		if !ok {
			return
		}
		used := map[string]bool{}
		for _, nested := range parent.NestedType {
			used[nested.GetName()] = true
		}
		var counted, moved []*descriptorpb.DescriptorProto
		end := 0 // position in counted after the last declared message
		for _, nested := range parent.NestedType {
			name := scope.Append(protoreflect.Name(nested.GetName()))
			if !generated[name] {
				counted = append(counted, nested)
				end = len(counted)
				continue
			}
			moved = append(moved, nested)
			if !uncounted[name] {
				counted = append(counted, newPlaceholder(len(counted), used))
			}
		}
		parent.NestedType = slices.Concat(counted[:end], moved)
	})
}

// newPlaceholder returns a placeholder whose name is not in used.
func newPlaceholder(index int, used map[string]bool) *descriptorpb.DescriptorProto {
	name := fmt.Sprint(placeholderPrefix, index)
	for used[name] {
		name += "_"
	}
	return &descriptorpb.DescriptorProto{Name: &name}
}

// withProducerIndexes implements Parsed.WithProducerIndexes.
func (s *protobufSchema) withProducerIndexes(normalize bool) (string, error) {
	generated := generatedMessages(s.descriptor)
	if isDescriptor := s.files.implicit == nil; isDescriptor || len(generated) == 0 {
		return "", nil
	}
	d := s.describe(s.descriptor, s.file) // in the submitted order
	if normalize {
		moveGeneratedMessages(d, generated)
	} else {
		moveGeneratedMessages(d, s.reservedMessages(d))
	}
	if proto.Equal(d, s.descriptor) {
		return "", nil
	}
	return serializeDescriptor(d)
}

// reservedMessages returns the implicit messages whose parent already has placeholders. A client
// that reprints stored text may move their fields, which must not reserve the indexes again.
func (s *protobufSchema) reservedMessages(d *descriptorpb.FileDescriptorProto) messageSet {
	parents, reserved := messageSet{}, messageSet{}
	forEachDeclaration(d, func(name protoreflect.FullName, _ proto.Message) {
		if isPlaceholder(string(name.Name())) {
			parents[name.Parent()] = true
		}
	})
	for name := range s.files.implicit {
		reserved[name] = parents[name.Parent()]
	}
	return reserved
}

var errMessageIndexes = errors.New("data does not start with valid message indexes")

// selectMessage returns the type that the message indexes select, and the data after them.
func (s *protobufSchema) selectMessage(data []byte) (m protoreflect.MessageDescriptor, rest []byte, err error) {
	count, n := binary.Varint(data)
	if n <= 0 || count < 0 {
		return nil, nil, errMessageIndexes
	}
	if count > 0 { // otherwise the zero is also the only index
		data = data[n:]
	}
	ordered, linked := s.descriptor.MessageType, s.file.Messages()
	for range max(count, 1) {
		i, n := binary.Varint(data)
		if n <= 0 {
			return nil, nil, errMessageIndexes
		}
		if i < 0 || i >= int64(len(ordered)) || isPlaceholder(ordered[i].GetName()) ||
			ordered[i].GetOptions().GetMapEntry() {
			return nil, nil, fmt.Errorf("schema has no message at index %d", i)
		}
		m = linked.ByName(protoreflect.Name(ordered[i].GetName()))
		ordered, linked = ordered[i].NestedType, m.Messages()
		data = data[n:]
	}
	return m, data, nil
}
