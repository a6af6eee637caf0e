package schema

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// types are those that a message may hold without saying so in its schema.
type types interface {
	protoregistry.MessageTypeResolver
	protoregistry.ExtensionTypeResolver
}

// message is a message of Protobuf's, as the schema of data.
type message struct {
	protoreflect.MessageDescriptor
	types types
}

// few finds the types of a few values that may be anything (google.protobuf.Any). Each of them is
// decoded once more with all that is in it.
type few struct {
	types
	left int
}

// FindMessageByURL implements protoregistry.MessageTypeResolver.
func (f *few) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if f.left--; f.left < 0 {
		return nil, errLargeValue
	}
	return f.types.FindMessageByURL(url)
}

// JSON implements Schema.
func (m message) JSON(data []byte) ([]byte, error) {
	known := &few{m.types, 100}
	v := dynamicpb.NewMessage(m.MessageDescriptor)
	if err := (proto.UnmarshalOptions{RecursionLimit: mostDepth, Resolver: known}).Unmarshal(data, v); err != nil {
		return nil, err
	}
	left := room{decodedBytes}
	if left.message(v, &few{m.types, 100}); left.left < 0 {
		return nil, errLargeValue
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, Resolver: known}.Marshal(v)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer // protojson sets blanks as it likes
	err = json.Compact(&b, text)
	return b.Bytes(), err
}

// Data implements Schema.
func (m message) Data(text []byte) ([]byte, error) {
	v := dynamicpb.NewMessage(m.MessageDescriptor)
	if err := (protojson.UnmarshalOptions{Resolver: &few{m.types, 100}}).Unmarshal(text, v); err != nil {
		return nil, err
	}
	return proto.Marshal(v)
}

// Message returns a message of a file: a .proto, which finds what it imports beside itself, or a
// descriptor set as protoc writes it with --include_imports.
func Message(ctx context.Context, file, name string) (Schema, error) {
	find := findIn
	if strings.HasSuffix(file, ".proto") {
		find = findInSource
	}
	all, known, err := find(ctx, file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	d, err := all.FindDescriptorByName(protoreflect.FullName(name))
	m, ok := d.(protoreflect.MessageDescriptor)
	if err != nil || !ok {
		return nil, fmt.Errorf("%s has no message %q: its name begins with that of its package", file, name)
	}
	return message{m, known}, nil
}

// finder finds what has a name in some files.
type finder interface {
	FindDescriptorByName(protoreflect.FullName) (protoreflect.Descriptor, error)
}

func findInSource(ctx context.Context, file string) (finder, types, error) {
	beside := &protocompile.SourceResolver{ImportPaths: []string{filepath.Dir(file)}}
	c := protocompile.Compiler{Resolver: protocompile.WithStandardImports(beside), MaxParallelism: 1}
	all, err := c.Compile(ctx, filepath.Base(file))
	if err != nil {
		return nil, nil, err
	}
	found := linker.ResolverFromFile(all[0])
	return found, found, nil
}

func findIn(_ context.Context, file string) (finder, types, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, err
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(b, &set); err != nil || len(set.File) == 0 {
		return nil, nil, errors.New("it is no descriptor set: `protoc --include_imports --descriptor_set_out=FILE` writes one")
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, nil, err
	}
	return files, dynamicpb.NewTypes(files), nil
}
