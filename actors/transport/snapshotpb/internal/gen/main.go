// Command gen generates snapshot.pb.go from snapshot.proto in the current directory. It uses
// protocompile instead of protoc, and the protoc-gen-go version that go.mod selects.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"

	"github.com/bufbuild/protocompile"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"
)

const (
	// sourcePath is relative to the module root. It must be unique in the global protobuf registry,
	// which Troupe shares with any application that embeds it.
	sourcePath = "actors/transport/snapshotpb/snapshot.proto"
	moduleRoot = "../../.."
	outputFile = "snapshot.pb.go"
)

func main() {
	code, err := generate(context.Background())
	if err == nil {
		err = os.WriteFile(outputFile, []byte(code), 0o644)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// generate returns the contents of outputFile.
func generate(ctx context.Context) (string, error) {
	compiler := protocompile.Compiler{
		SourceInfoMode: protocompile.SourceInfoStandard,
		Resolver: protocompile.CompositeResolver{
			&protocompile.SourceResolver{ImportPaths: []string{moduleRoot}},
			protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
				file, err := protoregistry.GlobalFiles.FindFileByPath(path)
				return protocompile.SearchResult{Desc: file}, err
			}),
		},
	}
	files, err := compiler.Compile(ctx, sourcePath)
	if err != nil {
		return "", fmt.Errorf("compile %s: %w", sourcePath, err)
	}

	request, err := proto.Marshal(&pluginpb.CodeGeneratorRequest{
		FileToGenerate: []string{sourcePath},
		ProtoFile: []*descriptorpb.FileDescriptorProto{
			protodesc.ToFileDescriptorProto(raftpb.File_raft_proto), protodesc.ToFileDescriptorProto(files[0]),
		},
	})
	if err != nil {
		return "", fmt.Errorf("encode protoc-gen-go request: %w", err)
	}

	plugin := exec.CommandContext(ctx, "go", "run", "google.golang.org/protobuf/cmd/protoc-gen-go")
	plugin.Stdin = bytes.NewReader(request)
	plugin.Stderr = os.Stderr
	output, err := plugin.Output()
	if err != nil {
		return "", fmt.Errorf("run protoc-gen-go: %w", err)
	}

	var response pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(output, &response); err != nil {
		return "", fmt.Errorf("decode protoc-gen-go response: %w", err)
	}
	if len(response.File) != 1 {
		return "", fmt.Errorf("protoc-gen-go wrote %d files, expected 1: %s", len(response.File), response.GetError())
	}
	return response.File[0].GetContent(), nil
}
