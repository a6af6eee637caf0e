package schema

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protobufSchema is a file with messages. Data begins with which one it is.
type protobufSchema struct {
	protoreflect.FileDescriptor
	types *dynamicpb.Types
	bytes int // about what it takes in memory
}

// own is the path of the schema itself.
const own = "schema"

// compileProtobuf makes a schema ready, with those that it refers to.
func compileProtobuf(text string, parts []part) (Schema, error) {
	all := files{texts: map[string]string{}}
	for _, p := range parts {
		all.texts[p.name] = p.text
	}
	all.texts[own] = text
	if err := all.add(own); err != nil {
		return nil, err
	}
	f, err := all.made.FindFileByPath(own)
	return protobufSchema{f, dynamicpb.NewTypes(&all.made), all.bytes}, err
}

// at is the message that numbers lead to, each within the one before.
func (s protobufSchema) at(index []int) (m protoreflect.MessageDescriptor, err error) {
	all := s.Messages()
	for _, i := range index {
		if i < 0 || i >= all.Len() {
			return nil, fmt.Errorf("there is no message %v in it", index)
		}
		m = all.Get(i)
		all = m.Messages()
	}
	return m, nil
}

// JSON implements Schema.
func (s protobufSchema) JSON(data []byte) ([]byte, error) {
	index, data, err := new(sr.ConfluentHeader).DecodeIndex(data, mostDepth)
	if err != nil {
		return nil, err
	}
	m, err := s.at(index)
	if err != nil {
		return nil, err
	}
	return message{m, s.types}.JSON(data)
}

// Data implements Schema. JSON is of the first message.
func (s protobufSchema) Data(text []byte) ([]byte, error) {
	m, err := s.at([]int{0})
	if err != nil {
		return nil, err
	}
	data, err := message{m, s.types}.Data(text)
	return slices.Concat([]byte{0}, data), err
}
