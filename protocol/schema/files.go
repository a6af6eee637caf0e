package schema

import (
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// builtinProtos holds files that schemas can import without a reference. Confluent's registry
// includes them, and its connectors use them.
//
//go:embed confluent
var builtinProtos embed.FS

// Limits on schema files.
const (
	maxDepth            = 100
	maxNameBytes        = 255 // JSON repeats the name for each value
	maxPackageNameBytes = 511 // same limit as protoc
	maxCompiledBytes    = 32 << 20
	fileOverheadBytes   = 32 << 10 // excludes declarations; the entire cost of a standard Google import
)

// fileCompiler compiles a Protobuf schema and its imports. Unlike protocompile's compiler, it
// leaves no work running after it returns. It uses only protocompile's parser, because the custom
// options that the linker resolves do not affect decoding.
type fileCompiler struct {
	texts    map[string]string // uncompiled sources by path
	registry protoregistry.Files
	paths    []string // compiled files
	bytes    int      // estimated memory of the compiled files
}

// compileFile compiles and registers a file after its imports.
func (f *fileCompiler) compileFile(path string) error {
	if _, err := f.registry.FindFileByPath(path); err == nil {
		return nil
	}
	all := protocompile.WithStandardImports(protocompile.ResolverFunc(f.resolveFile))
	found, err := all.FindFileByPath(path)
	if err != nil {
		return err
	}
	one := found.Desc
	if f.bytes += fileOverheadBytes; one == nil {
		if one, err = f.linkFile(found.Proto); err != nil {
			return err
		}
	}
	f.paths = append(f.paths, path)
	return f.registry.RegisterFile(one)
}

// resolveFile loads a file's descriptor. Each source resolves only once, so import cycles fail.
func (f *fileCompiler) resolveFile(path string) (found protocompile.SearchResult, err error) {
	text, ok := f.texts[path]
	if delete(f.texts, path); !ok {
		b, err := builtinProtos.ReadFile(path)
		if err != nil {
			return found, fmt.Errorf("import %q not found", path)
		}
		text = string(b)
	}
	found.Proto, err = f.loadDescriptor(path, text)
	return found, err
}

// linkFile compiles the imports of d and builds its file descriptor.
func (f *fileCompiler) linkFile(d *descriptorpb.FileDescriptorProto) (protoreflect.FileDescriptor, error) {
	for _, path := range d.Dependency {
		if err := f.compileFile(path); err != nil {
			return nil, err
		}
	}
	// Import all compiled files directly. Following every path through public imports can take
	// exponential time.
	d.Dependency, d.PublicDependency, d.WeakDependency, d.OptionDependency = f.paths, nil, nil, nil
	return protodesc.NewFile(d, &f.registry)
}

// loadDescriptor parses either a base64 descriptor, as Confluent's clients register, or .proto
// source.
func (f *fileCompiler) loadDescriptor(path, text string) (d *descriptorpb.FileDescriptorProto, err error) {
	described, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(described) == 0 {
		return f.parse(path, text)
	}
	d = new(descriptorpb.FileDescriptorProto)
	err = proto.UnmarshalOptions{RecursionLimit: maxDepth}.Unmarshal(described, d)
	if err != nil {
		return nil, err
	}
	d.Name, d.SourceCodeInfo = &path, nil
	return d, f.checkSize(d)
}

func (f *fileCompiler) parse(path, text string) (*descriptorpb.FileDescriptorProto, error) {
	if nestingDepth(text) > maxDepth {
		return nil, errors.New("schema nesting is too deep")
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(path, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, true, handler)
	if err != nil {
		return nil, err
	}
	if err := f.checkSize(parsed.FileDescriptorProto()); err != nil {
		return nil, err
	}
	_, err = options.InterpretUnlinkedOptions(parsed)
	return parsed.FileDescriptorProto(), err
}

// commentsAndStrings matches source text in which brackets do not affect nesting.
var commentsAndStrings = regexp.MustCompile(`//[^\n]*|(?s:/\*.*?\*/)|` +
	`"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'`)

// nestingDepth returns the maximum bracket nesting depth of .proto source.
func nestingDepth(text string) (deepest int) {
	open := 0
	for _, c := range commentsAndStrings.ReplaceAllString(text, " ") {
		switch c {
		case '{', '<', '[', '(':
			open++
		case '}', '>', ']', ')':
			open--
		}
		deepest = max(deepest, open)
	}
	return deepest
}

// checkSize enforces name lengths and adds d to the memory estimate before it is linked.
func (f *fileCompiler) checkSize(d *descriptorpb.FileDescriptorProto) error {
	if len(d.GetPackage()) > maxPackageNameBytes {
		return fmt.Errorf("package name exceeds %d bytes", maxPackageNameBytes)
	}
	w := sizeEstimate{}
	w.add(d.ProtoReflect(), len(d.GetPackage()))
	if w.maxNameLen > maxNameBytes {
		return fmt.Errorf("name exceeds %d bytes", maxNameBytes)
	}
	if f.bytes += w.bytes; f.bytes > maxCompiledBytes {
		return fmt.Errorf("compiled schema and its references exceed %d MiB", maxCompiledBytes>>20)
	}
	return nil
}

// sizeEstimate tracks the estimated compiled size of declarations and their maximum name length.
type sizeEstimate struct{ bytes, maxNameLen int }

// add accounts for a declaration and its children. Each stores its fully qualified name; scope is
// the length of the enclosing name.
func (e *sizeEstimate) add(m protoreflect.Message, scope int) {
	if f := m.Descriptor().Fields().ByName("name"); f != nil && f.Kind() == protoreflect.StringKind {
		name := len(m.Get(f).String())
		e.maxNameLen = max(e.maxNameLen, name)
		scope += name + 1
	}
	e.bytes += scope + 1000
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				e.add(v.List().Get(i).Message(), scope)
			}
		default:
			e.add(v.Message(), scope)
		}
		return true
	})
}
