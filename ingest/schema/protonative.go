package schema

import (
	"encoding/json/v2"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// nativeProtobuf decodes a schema of Pulsar's type PROTOBUF_NATIVE. The schema names its message, so the data has no index.
type nativeProtobuf struct {
	all     *protobuf
	message protoreflect.MessageDescriptor
}

// newNativeProtobuf reads the JSON in which Pulsar keeps the compiled files of a message.
func newNativeProtobuf(t Text) (decoder, error) {
	var native struct {
		Files   []byte                `json:"fileDescriptorSet"`
		Message protoreflect.FullName `json:"rootMessageTypeName"`
	}
	if err := json.Unmarshal([]byte(t.Text), &native); err != nil {
		return nil, err
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(native.Files, &set); err != nil {
		return nil, err
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, err
	}
	found, _ := files.FindDescriptorByName(native.Message)
	message, ok := found.(protoreflect.MessageDescriptor)
	if !ok {
		return nil, fmt.Errorf("its files have no message %q", native.Message)
	}
	return nativeProtobuf{&protobuf{protoFiles: new(protoFiles), types: dynamicpb.NewTypes(files)}, message}, nil
}

func (p nativeProtobuf) decode(w *writer, data []byte, _ []int) *declared.Type {
	return p.all.decodeAs(w, data, p.message)
}
