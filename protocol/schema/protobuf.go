package schema

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protobufSchema is a compiled Protobuf file. Encoded data starts with the index of its message
// type.
type protobufSchema struct {
	protoreflect.FileDescriptor
	types *dynamicpb.Types
	bytes int // estimated memory use
}

// rootSchemaPath is the file path assigned to the schema being compiled.
const rootSchemaPath = "schema"

// compileProtobuf compiles a Protobuf schema and its references.
func compileProtobuf(text string, parts []referencedSchema) (Schema, error) {
	all := fileCompiler{texts: map[string]string{}}
	for _, p := range parts {
		all.texts[p.name] = p.text
	}
	all.texts[rootSchemaPath] = text
	if err := all.compileFile(rootSchemaPath); err != nil {
		return nil, err
	}
	f, err := all.registry.FindFileByPath(rootSchemaPath)
	return protobufSchema{f, dynamicpb.NewTypes(&all.registry), all.bytes}, err
}

// messageAtIndex returns the message type at a path of nested declaration indexes.
func (s protobufSchema) messageAtIndex(index []int) (m protoreflect.MessageDescriptor, err error) {
	all := s.Messages()
	for _, i := range index {
		if i < 0 || i >= all.Len() {
			return nil, fmt.Errorf("schema has no message at index %v", index)
		}
		m = all.Get(i)
		all = m.Messages()
	}
	return m, nil
}

// ToJSON implements Schema.
func (s protobufSchema) ToJSON(data []byte) ([]byte, error) {
	index, data, err := new(sr.ConfluentHeader).DecodeIndex(data, maxDepth)
	if err != nil {
		return nil, err
	}
	m, err := s.messageAtIndex(index)
	if err != nil {
		return nil, err
	}
	return messageSchema{m, s.types}.ToJSON(data)
}

// FromJSON implements Schema. It encodes the file's first message type.
func (s protobufSchema) FromJSON(text []byte) ([]byte, error) {
	m, err := s.messageAtIndex([]int{0})
	if err != nil {
		return nil, err
	}
	data, err := messageSchema{m, s.types}.FromJSON(text)
	return slices.Concat([]byte{0}, data), err
}
