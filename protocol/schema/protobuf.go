package schema

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protobufSchema is a compiled Protobuf file. Encoded data starts with the index of its message
// type.
type protobufSchema struct {
	file  protoreflect.FileDescriptor
	files *fileCompiler // read-only
	types *dynamicpb.Types
	// descriptor has qualified type names, encoded options and the declared imports. Its order of
	// messages, unlike that of file, defines the message indexes.
	descriptor *descriptorpb.FileDescriptorProto
	text       string // canonical
	// See Parsed.MessageIndexes.
	indexes   Digest
	ambiguous bool
}

// rootSchemaPath is the file path of the schema being compiled, as in Confluent's registry.
const rootSchemaPath = "default"

// parseProtobuf compiles a Protobuf schema and its references.
func parseProtobuf(text string, references []Source) (typedSchema, error) {
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("schema is empty")
	}

	files := &fileCompiler{texts: map[string]string{}, publicImports: map[string][]string{}}
	for _, r := range references {
		files.texts[r.Name] = r.Text
	}
	delete(files.texts, rootSchemaPath)

	d, file, err := files.compileText(rootSchemaPath, text)
	if err != nil {
		return nil, unescapeError(err)
	}
	files.texts = nil

	s := &protobufSchema{file: file, files: files, types: dynamicpb.NewTypes(&files.registry), text: text}
	s.descriptor = s.describe(d, file)
	s.ambiguous = moveGeneratedMessages(s.descriptor, files.implicit)
	s.indexes = digestIndexes(s.descriptor)

	// The printer shortens names even if another declaration shadows them, and source cannot express
	// every descriptor. The submitted text is the last resort.
	for _, qualify := range []bool{false, true} {
		if printed, err := s.printVerified(s.descriptor, printStyle{qualify: qualify}); err == nil {
			s.text = printed
			break
		}
	}
	return s, nil
}

// isDescriptor reports whether s was parsed from a base64 descriptor instead of source.
func (s *protobufSchema) isDescriptor() bool { return s.files.implicit == nil }

func (s *protobufSchema) canonical() string { return s.text }

func (s *protobufSchema) memoryBytes() int { return s.files.bytes + len(s.text) }

func (s *protobufSchema) normalized() string {
	if text, err := s.printVerified(s.descriptor, printStyle{qualify: true, sort: true}); err == nil {
		return text
	}
	return s.text
}

func (s *protobufSchema) format(name string) (string, error) {
	switch name {
	case "serialized":
		d := proto.CloneOf(s.descriptor)
		removeImports(d, s.files.isMissing) // Clients could not link them.
		return serializeDescriptor(d)
	case "ignore_extensions":
		return s.print(withoutExtensions(s.descriptor), printStyle{qualify: true})
	}
	return "", nil
}

func serializeDescriptor(d *descriptorpb.FileDescriptorProto) (string, error) {
	d = proto.CloneOf(d)
	convertPackages(d, unescapeText)
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(d)
	return base64.StdEncoding.EncodeToString(b), err
}

// ToJSON implements Schema.
func (s *protobufSchema) ToJSON(data []byte) ([]byte, error) {
	m, data, err := s.selectMessage(data)
	if err != nil {
		return nil, err
	}

	text, err := messageSchema{MessageDescriptor: m, types: s.types}.ToJSON(data)
	if err == nil && s.files.hasEscapedEnums {
		text = enumConverter(toDeclaredName).convertText(m, text)
	}
	return text, err
}

// FromJSON implements Schema. It encodes the file's first message type.
func (s *protobufSchema) FromJSON(text []byte) ([]byte, error) {
	indexes := []byte{0}
	m, _, err := s.selectMessage(indexes)
	if err != nil {
		return nil, err
	}

	if s.files.hasEscapedEnums {
		text = enumConverter(toLinkedName).convertText(m, text)
	}
	data, err := messageSchema{MessageDescriptor: m, types: s.types}.FromJSON(text)
	return slices.Concat(indexes, data), err
}
