package schema

import (
	"crypto/sha256"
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
// indexes, whereas Confluent's Java and JavaScript libraries do not. All agree if the generated
// messages come last, so Troupe prints them there. An empty placeholder message occupies each vacated
// index that the producer counts. See ADR 34.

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
// placeholder, unless it is in uncounted or no declared message follows it. The result reports
// whether the index of a declared message changed.
func moveGeneratedMessages(d *descriptorpb.FileDescriptorProto, uncounted messageSet) (changed bool) {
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
		for i, nested := range parent.NestedType {
			name := scope.Append(protoreflect.Name(nested.GetName()))
			if !generated[name] {
				changed = changed || i != len(counted)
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
	return changed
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
func (s *protobufSchema) withProducerIndexes(countFields, countEntries bool) (string, error) {
	uncounted := messageSet{}
	forEachDeclaration(s.descriptor, func(name protoreflect.FullName, m proto.Message) {
		message, _ := m.(*descriptorpb.DescriptorProto)
		if s.files.implicit[name] {
			uncounted[name] = !countFields
		} else if message.GetOptions().GetMapEntry() {
			uncounted[name] = !countEntries
		}
	})
	alreadyMatches := countEntries && !s.ambiguous
	if len(uncounted) == 0 || alreadyMatches {
		return "", nil
	}

	d := s.describe(s.descriptor, s.file) // in the submitted order
	moveGeneratedMessages(d, uncounted)
	if digestIndexes(d) == s.indexes {
		return "", nil
	}
	return serializeDescriptor(d)
}

// isRecordType reports whether a record can select m.
func isRecordType(m *descriptorpb.DescriptorProto) bool {
	return !isPlaceholder(m.GetName()) && !m.GetOptions().GetMapEntry()
}

// digestIndexes hashes the name and indexes of each message that a record can select.
func digestIndexes(d *descriptorpb.FileDescriptorProto) Digest {
	return sha256.Sum256(appendIndexes(nil, d.MessageType))
}

func appendIndexes(b []byte, messages []*descriptorpb.DescriptorProto) []byte {
	for i, m := range messages {
		if isRecordType(m) {
			b = fmt.Appendf(b, "%d %s{", i, m.GetName())
			b = append(appendIndexes(b, m.NestedType), '}')
		}
	}
	return b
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

	ordered := s.descriptor.MessageType
	linked := s.file.Messages()
	for range max(count, 1) {
		i, n := binary.Varint(data)
		if n <= 0 {
			return nil, nil, errMessageIndexes
		}
		if i < 0 || i >= int64(len(ordered)) || !isRecordType(ordered[i]) {
			return nil, nil, fmt.Errorf("schema has no message at index %d", i)
		}

		m = linked.ByName(protoreflect.Name(ordered[i].GetName()))
		ordered = ordered[i].NestedType
		linked = m.Messages()
		data = data[n:]
	}
	return m, data, nil
}
