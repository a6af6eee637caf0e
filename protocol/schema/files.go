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

// included are the files that schemas may import without referring to them: Confluent's registry
// has them built in, and its connectors use them.
//
//go:embed confluent
var included embed.FS

// What the files of a schema may have.
const (
	mostDepth   = 100
	mostLetters = 255 // of a name: JSON repeats it with each value
	mostPackage = 511 // letters, as protoc has it
	mostMade    = 32 << 20
	bytesOfFile = 32 << 10 // besides its declarations, or if it is one of Google's, which are there
)

// files makes what a schema and those that it refers to declare. All of it has ended when it
// answers, unlike protocompile's own compiler. That is used for the grammar only: custom options,
// which its linker resolves, say nothing of how data is read.
type files struct {
	texts map[string]string // by path, of those that are not made yet
	made  protoregistry.Files
	paths []string // of what is made
	bytes int      // about what that takes
}

// add makes a file, after those that it imports.
func (f *files) add(path string) error {
	if _, err := f.made.FindFileByPath(path); err == nil {
		return nil
	}
	all := protocompile.WithStandardImports(protocompile.ResolverFunc(f.open))
	found, err := all.FindFileByPath(path)
	if err != nil {
		return err
	}
	one := found.Desc
	if f.bytes += bytesOfFile; one == nil {
		if one, err = f.link(found.Proto); err != nil {
			return err
		}
	}
	f.paths = append(f.paths, path)
	return f.made.RegisterFile(one)
}

// open describes a file that the schema came with, once: files that import each other are none.
func (f *files) open(path string) (found protocompile.SearchResult, err error) {
	text, ok := f.texts[path]
	if delete(f.texts, path); !ok {
		b, err := included.ReadFile(path)
		if err != nil {
			return found, fmt.Errorf("it imports %q, which is not there", path)
		}
		text = string(b)
	}
	found.Proto, err = f.describe(path, text)
	return found, err
}

// link makes a file of its description.
func (f *files) link(d *descriptorpb.FileDescriptorProto) (protoreflect.FileDescriptor, error) {
	for _, path := range d.Dependency {
		if err := f.add(path); err != nil {
			return nil, err
		}
	}
	// It sees all that is made. What files import for others (import public) would be followed along
	// each way that leads there, and there can be more ways than anybody has time for.
	d.Dependency, d.PublicDependency, d.WeakDependency, d.OptionDependency = f.paths, nil, nil, nil
	return protodesc.NewFile(d, &f.made)
}

// describe reads a file: Confluent's clients write descriptors, in base64, and people write text.
func (f *files) describe(path, text string) (d *descriptorpb.FileDescriptorProto, err error) {
	described, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(described) == 0 {
		return f.parse(path, text)
	}
	d = new(descriptorpb.FileDescriptorProto)
	err = proto.UnmarshalOptions{RecursionLimit: mostDepth}.Unmarshal(described, d)
	if err != nil {
		return nil, err
	}
	d.Name, d.SourceCodeInfo = &path, nil
	return d, f.weigh(d)
}

func (f *files) parse(path, text string) (*descriptorpb.FileDescriptorProto, error) {
	if depth(text) > mostDepth {
		return nil, errors.New("its messages lie too deep within others")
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
	if err := f.weigh(parsed.FileDescriptorProto()); err != nil {
		return nil, err
	}
	_, err = options.InterpretUnlinkedOptions(parsed)
	return parsed.FileDescriptorProto(), err
}

// unnested is what brackets mean nothing in: comments and strings.
var unnested = regexp.MustCompile(`//[^\n]*|(?s:/\*.*?\*/)|` +
	`"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'`)

// depth is how many brackets of any kind are open at most.
func depth(text string) (most int) {
	open := 0
	for _, c := range unnested.ReplaceAllString(text, " ") {
		switch c {
		case '{', '<', '[', '(':
			open++
		case '}', '>', ']', ')':
			open--
		}
		most = max(most, open)
	}
	return most
}

// weigh counts what a file takes, before any of it is made.
func (f *files) weigh(d *descriptorpb.FileDescriptorProto) error {
	if len(d.GetPackage()) > mostPackage {
		return fmt.Errorf("its package has more than %d letters", mostPackage)
	}
	w := weight{}
	w.add(d.ProtoReflect(), len(d.GetPackage()))
	if w.longest > mostLetters {
		return fmt.Errorf("it has a name of more than %d letters", mostLetters)
	}
	if f.bytes += w.bytes; f.bytes > mostMade {
		return fmt.Errorf("with all that it refers to it takes more than %d MiB", mostMade>>20)
	}
	return nil
}

// weight is what declarations take once they are made, and the letters of the longest name.
type weight struct{ bytes, longest int }

// add counts a declaration with all that is in it. Each keeps its whole name, with those of all
// that it lies in.
func (w *weight) add(m protoreflect.Message, scope int) {
	if f := m.Descriptor().Fields().ByName("name"); f != nil && f.Kind() == protoreflect.StringKind {
		name := len(m.Get(f).String())
		w.longest = max(w.longest, name)
		scope += name + 1
	}
	w.bytes += scope + 1000
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				w.add(v.List().Get(i).Message(), scope)
			}
		default:
			w.add(v.Message(), scope)
		}
		return true
	})
}
