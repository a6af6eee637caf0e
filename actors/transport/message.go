package transport

import (
	"sync/atomic"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/runtime/protoiface"
	"google.golang.org/protobuf/types/descriptorpb"
)

// message wraps a frame as a protobuf message, which protoactor requires. Its encoding is the frame
// itself, because a bytes field would add a copy at each end.
//
// The frame must not be modified after sending. A received message owns its frame.
type message struct {
	frame   []byte
	encoded atomic.Bool // set when protoactor encodes it, after all earlier messages
	// callerCtx, if set, cancels the message: its error fails encoding, and protoactor skips the
	// message.
	callerCtx interface{ Err() error }
}

// messageType lets protoactor find the message type in the protobuf registry.
type messageType struct {
	descriptor protoreflect.MessageDescriptor
}

var frameMessageType = registerMessageType()

// messageName is the name of the type on the wire. It must match the descriptor, and must not change:
// other versions could not be told that they are incompatible.
const messageName = "troupe.remote.Frame"

func registerMessageType() messageType {
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name:        new("troupe/remote/frame.proto"),
		Package:     new("troupe.remote"),
		Syntax:      new("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("Frame")}},
	}, nil)
	if err != nil {
		panic(err)
	}

	t := messageType{descriptor: file.Messages().Get(0)}
	if err := protoregistry.GlobalTypes.RegisterMessage(t); err != nil {
		panic(err)
	}
	return t
}

// New implements protoreflect.MessageType.
func (t messageType) New() protoreflect.Message { return messageReflection{&message{}} }

// Zero implements protoreflect.MessageType.
func (t messageType) Zero() protoreflect.Message { return messageReflection{} }

// Descriptor implements protoreflect.MessageType.
func (t messageType) Descriptor() protoreflect.MessageDescriptor { return t.descriptor }

// ProtoReflect implements proto.Message.
func (m *message) ProtoReflect() protoreflect.Message { return messageReflection{m} }

// Reset implements the optional part of proto.Message.
func (m *message) Reset() { m.frame = nil }

// messageReflection presents a message to the protobuf runtime as having no fields and custom
// encoding methods.
type messageReflection struct{ m *message }

var _ protoreflect.Message = messageReflection{}

// Descriptor and the following methods implement protoreflect.Message.
func (r messageReflection) Descriptor() protoreflect.MessageDescriptor {
	return frameMessageType.descriptor
}
func (r messageReflection) Type() protoreflect.MessageType       { return frameMessageType }
func (r messageReflection) New() protoreflect.Message            { return frameMessageType.New() }
func (r messageReflection) Interface() protoreflect.ProtoMessage { return r.m }
func (r messageReflection) IsValid() bool                        { return r.m != nil }

func (r messageReflection) Range(func(protoreflect.FieldDescriptor, protoreflect.Value) bool) {}
func (r messageReflection) Has(protoreflect.FieldDescriptor) bool                             { return false }
func (r messageReflection) Clear(protoreflect.FieldDescriptor)                                { noFields() }
func (r messageReflection) Get(protoreflect.FieldDescriptor) protoreflect.Value               { return noFields() }
func (r messageReflection) Set(protoreflect.FieldDescriptor, protoreflect.Value)              { noFields() }
func (r messageReflection) Mutable(protoreflect.FieldDescriptor) protoreflect.Value {
	return noFields()
}
func (r messageReflection) NewField(protoreflect.FieldDescriptor) protoreflect.Value {
	return noFields()
}
func (r messageReflection) GetUnknown() protoreflect.RawFields { return nil }
func (r messageReflection) SetUnknown(protoreflect.RawFields)  {}

func (r messageReflection) WhichOneof(protoreflect.OneofDescriptor) protoreflect.FieldDescriptor {
	noFields()
	return nil
}

func noFields() protoreflect.Value { panic("transport: frame message has no protobuf fields") }

// ProtoMethods implements protoreflect.Message.
func (r messageReflection) ProtoMethods() *protoiface.Methods { return &methods }

var methods = protoiface.Methods{
	Marshal: func(in protoiface.MarshalInput) (protoiface.MarshalOutput, error) {
		m := in.Message.(messageReflection).m
		m.encoded.Store(true)
		if m.callerCtx != nil {
			if err := m.callerCtx.Err(); err != nil {
				return protoiface.MarshalOutput{}, err
			}
		}

		frame := m.frame
		if in.Buf == nil {
			return protoiface.MarshalOutput{Buf: frame}, nil
		}
		return protoiface.MarshalOutput{Buf: append(in.Buf, frame...)}, nil
	},
	Unmarshal: func(in protoiface.UnmarshalInput) (protoiface.UnmarshalOutput, error) {
		in.Message.(messageReflection).m.frame = in.Buf
		return protoiface.UnmarshalOutput{Flags: protoiface.UnmarshalInitialized}, nil
	},
	CheckInitialized: func(protoiface.CheckInitializedInput) (protoiface.CheckInitializedOutput, error) {
		return protoiface.CheckInitializedOutput{}, nil
	},
}
