package schema

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Limits on schema files.
const (
	maxDepth             = 100
	maxSourceTokens      = 400_000
	maxNameBytes         = 255               // JSON repeats the name for each value
	maxPackageNameBytes  = 511               // same limit as protoc
	maxPackageComponents = 32                // the cost of resolving a name is quadratic in this number
	maxImports           = 2 * MaxReferences // per file
	maxGroups            = 1000              // per file; the printer searches the siblings of each
	maxCompiledBytes     = 64 << 20
	nameCopies           = 4       // of a declaration's scope, in its name and in resolved type names
	declarationBytes     = 1000    // excludes its name
	fileOverheadBytes    = 8 << 10 // excludes declarations; the entire cost of a Google import
	importBytes          = 256     // for each file that is visible to another file
)

// fileCompiler compiles a Protobuf schema and its imports. Unlike protocompile's compiler, it
// starts no goroutines. It uses only protocompile's parser, because the linker follows every path
// through public imports, which can take exponential time.
type fileCompiler struct {
	texts         map[string]string   // uncompiled sources by path
	publicImports map[string][]string // by importing path; has an entry once compilation starts
	registry      protoregistry.Files
	bytes         int // estimated memory of the compiled files
	rootBytes     int // share of bytes for the declarations of the root file
	// implicit holds the root file's messages that have no message block. It is nil for a descriptor.
	implicit messageSet

	hasEscapedEnums bool // in any file
}

// compileImport compiles a referenced or built-in file unless it is already registered. Like
// Confluent's registry, it skips an unknown file, which may define only options.
func (f *fileCompiler) compileImport(path string) error {
	if !f.isMissing(path) {
		return nil
	}
	if _, started := f.publicImports[path]; started {
		return fmt.Errorf("import %q forms a cycle", path)
	}

	text, referenced := f.texts[path]
	builtin, err := googleImports.FindFileByPath(path)
	// References cannot replace google/protobuf/*, because the libraries depend on its definitions.
	if err == nil && (!referenced || strings.HasPrefix(path, "google/protobuf/")) {
		f.bytes += fileOverheadBytes
		return f.registry.RegisterFile(builtin.Desc)
	}

	if !referenced {
		b, err := confluentProtos.ReadFile(path)
		if err != nil {
			return f.charge(importBytes + len(path))
		}
		text = string(b)
	}
	_, _, err = f.compileText(path, text)
	return err
}

// compileText compiles and registers a file after its imports. It returns the descriptor before and
// after linking.
func (f *fileCompiler) compileText(
	path, text string,
) (*descriptorpb.FileDescriptorProto, protoreflect.FileDescriptor, error) {
	d, err := f.loadDescriptor(path, text)
	if err != nil {
		return nil, nil, err
	}
	forEachDeclaration(d, renameMapEntries)
	if path == rootSchemaPath {
		f.rootBytes = f.bytes
	}

	if err := mergeRepeatedImports(d); err != nil {
		return nil, nil, err
	}

	// The entry marks the file as started, which lets compileImport detect a cycle.
	f.publicImports[path] = nil
	for i, imported := range d.Dependency {
		if err := f.compileImport(imported); err != nil {
			return nil, nil, err
		}
		if slices.Contains(d.PublicDependency, int32(i)) && !f.isMissing(imported) {
			f.publicImports[path] = append(f.publicImports[path], imported)
		}
	}

	file, err := f.linkFile(d)
	if err != nil {
		if i := slices.IndexFunc(d.Dependency, f.isMissing); i >= 0 {
			err = fmt.Errorf("import %q not found: add a reference with that name: %w", d.Dependency[i], err)
		}
		return nil, nil, err
	}

	_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error { // never fails
		f.hasEscapedEnums = f.hasEscapedEnums || strings.Contains(string(d.Name()), escapePrefix)
		return nil
	})

	chargeErr := f.charge(fileOverheadBytes + importBytes*file.Imports().Len())
	return d, file, cmp.Or(chargeErr, f.registry.RegisterFile(file))
}

func (f *fileCompiler) isMissing(path string) bool {
	_, err := f.registry.FindFileByPath(path)
	return err != nil
}

// mergeRepeatedImports validates the imports of d and retains the first import of each file.
func mergeRepeatedImports(d *descriptorpb.FileDescriptorProto) error {
	if len(d.Dependency) > maxImports {
		return fmt.Errorf("%s has more than %d imports", d.GetName(), maxImports)
	}
	if slices.ContainsFunc(d.PublicDependency, func(i int32) bool { return i < 0 || int(i) >= len(d.Dependency) }) {
		return fmt.Errorf("%s has an invalid public import index", d.GetName())
	}

	seen := map[string]bool{}
	removeImports(d, func(path string) bool {
		repeated := seen[path]
		seen[path] = true
		return repeated
	})
	return nil
}

func removeImports(d *descriptorpb.FileDescriptorProto, remove func(path string) bool) {
	paths := d.Dependency
	public := map[string]bool{}
	for _, i := range slices.Compact(slices.Sorted(slices.Values(d.PublicDependency))) {
		public[paths[i]] = true
	}

	d.Dependency, d.PublicDependency = nil, nil
	for _, path := range paths {
		if remove(path) {
			continue
		}
		if public[path] {
			d.PublicDependency = append(d.PublicDependency, int32(len(d.Dependency)))
		}
		d.Dependency = append(d.Dependency, path)
	}
}

// linkFile builds a file whose imports are registered. It replaces public imports with direct
// imports of all visible files, so that no library follows every path. It modifies neither f nor d.
func (f *fileCompiler) linkFile(d *descriptorpb.FileDescriptorProto) (protoreflect.FileDescriptor, error) {
	flat := proto.CloneOf(d)
	flat.Dependency = nil
	flat.PublicDependency = nil
	flat.WeakDependency = nil
	flat.OptionDependency = nil

	seen := map[string]bool{}
	var add func(paths []string)
	add = func(paths []string) {
		for _, path := range paths {
			if !seen[path] && !f.isMissing(path) {
				seen[path] = true
				flat.Dependency = append(flat.Dependency, path)
				add(f.publicImports[path])
			}
		}
	}
	add(d.Dependency)

	f.qualifyFieldTypes(flat, seen)
	f.escapeEnums(flat)
	file, err := protodesc.NewFile(flat, &f.registry)
	if err != nil || file.Syntax() != protoreflect.Editions {
		return file, err
	}
	// protodesc applies delimited encoding only to fields that are already known to be messages.
	return protodesc.NewFile(protodesc.ToFileDescriptorProto(file), &f.registry)
}

// qualifyFieldTypes resolves simple type names. Unlike protoc, protodesc also matches declarations
// that are not types, and therefore rejects fields such as "Address Address = 1".
func (f *fileCompiler) qualifyFieldTypes(d *descriptorpb.FileDescriptorProto, visible map[string]bool) {
	local := map[protoreflect.FullName]bool{}
	forEachDeclaration(d, func(name protoreflect.FullName, m proto.Message) {
		switch m.(type) {
		case *descriptorpb.DescriptorProto, *descriptorpb.EnumDescriptorProto:
			local[name] = true
		}
	})

	isImported := func(name protoreflect.FullName) bool {
		switch found, _ := f.registry.FindDescriptorByName(name); found.(type) {
		case protoreflect.MessageDescriptor, protoreflect.EnumDescriptor:
			return visible[found.ParentFile().Path()]
		}
		return false
	}

	forEachDeclaration(d, func(scope protoreflect.FullName, m proto.Message) {
		field, _ := m.(*descriptorpb.FieldDescriptorProto)
		name := protoreflect.Name(field.GetTypeName())
		for scope != "" && name.IsValid() {
			scope = scope.Parent()
			full := scope.Append(name)
			isPackageScope := len(scope) <= len(d.GetPackage())
			if local[full] || (isPackageScope && isImported(full)) {
				field.TypeName = new("." + string(full))
				return
			}
		}
	})
}

// loadDescriptor parses either a base64 descriptor, as Confluent's clients register, or .proto
// source. Decoding records needs the source parser too, because some registries return only text.
func (f *fileCompiler) loadDescriptor(path, text string) (d *descriptorpb.FileDescriptorProto, err error) {
	described, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(described) == 0 {
		return f.parse(path, text)
	}

	if bytes.Contains(described, []byte(escapePrefix)) {
		return nil, errReservedText
	}

	d = new(descriptorpb.FileDescriptorProto)
	if countMessages(d.ProtoReflect().Descriptor(), described, 0) > maxDescriptorMessages {
		return nil, errCompiledTooLarge
	}
	// The empty resolver leaves custom options encoded, regardless of the packages in the binary.
	decoder := proto.UnmarshalOptions{RecursionLimit: maxDepth, Resolver: new(protoregistry.Types)}
	err = decoder.Unmarshal(described, d)
	if err != nil {
		return nil, err
	}

	d.Name = &path
	d.SourceCodeInfo = nil
	// The check must come first, because the conversion builds the full name of each declaration.
	if err := f.checkSize(d); err != nil {
		return nil, err
	}

	convertPackages(d, escapePackage)
	return d, checkPackage(d)
}

func (f *fileCompiler) parse(path, text string) (*descriptorpb.FileDescriptorProto, error) {
	if strings.Contains(text, escapePrefix) {
		return nil, errReservedText
	}

	text = quoteBytesDefaults(text)
	if err := checkSourceLimits(text); err != nil {
		return nil, err
	}

	text = blankComments(text)
	tree, err := parser.Parse(path, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		tree, err = parser.Parse(path, strings.NewReader(escapeSourcePackages(text)), reporter.NewHandler(nil))
	}
	if err != nil {
		return nil, err
	}
	if err := checkSyntaxTree(tree); err != nil {
		return nil, err
	}

	handler := reporter.NewHandler(reporter.NewReporter(allowJavaSource, nil))
	parsed, err := parser.ResultFromAST(tree, true, handler)
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // ErrInvalidSource: all errors were allowed
		return nil, err
	}
	if err := f.checkSize(parsed.FileDescriptorProto()); err != nil {
		return nil, err
	}

	if path == rootSchemaPath {
		// The map_entry option of an explicit entry is still uninterpreted.
		f.implicit = generatedMessages(parsed.FileDescriptorProto())
	}
	_, err = options.InterpretUnlinkedOptions(parsed)
	forEachDeclaration(parsed.FileDescriptorProto(), clearMapEntryLabels)
	return parsed.FileDescriptorProto(), err
}

// clearMapEntryLabels ignores "optional" in an explicit proto3 map entry, which protodesc rejects.
func clearMapEntryLabels(_ protoreflect.FullName, m proto.Message) {
	if entry, ok := m.(*descriptorpb.DescriptorProto); ok && entry.GetOptions().GetMapEntry() {
		entry.OneofDecl = nil
		for _, field := range entry.Field {
			field.OneofIndex = nil
			field.Proto3Optional = nil
		}
	}
}

// renameMapEntries gives explicit map entries the names that protodesc requires. For the field
// "labels", Confluent's Java library generates "labelsEntry" instead of "LabelsEntry".
func renameMapEntries(scope protoreflect.FullName, m proto.Message) {
	parent, _ := m.(*descriptorpb.DescriptorProto)
	entries := map[protoreflect.Name]*descriptorpb.DescriptorProto{}
	for _, nested := range parent.GetNestedType() {
		if nested.GetOptions().GetMapEntry() {
			entries[protoreflect.Name(nested.GetName())] = nested
		}
	}

	for _, field := range parent.GetField() {
		name := protoreflect.FullName(field.GetTypeName()).Name()
		want := camelCase("_"+field.GetName()) + "Entry"
		entry := entries[name]
		if entry == nil || !strings.EqualFold(string(name), want) {
			continue
		}

		refersToEntry := strings.HasSuffix(".."+string(scope.Append(name)), "."+field.GetTypeName())
		if refersToEntry {
			entry.Name = &want
			field.TypeName = &want
		}
	}
}

// camelCase removes each underscore and capitalizes the letter after it, as protoc does.
func camelCase(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// allowedErrors matches the parser's errors for source that Confluent's Java library accepts.
var allowedErrors = regexp.MustCompile(`(map_entry option should not be set explicitly; use map type instead|` +
	`" was already imported at .*|proto3 requires that first value of enum have numeric value zero)$`)

func allowJavaSource(err reporter.ErrorWithPos) error {
	if allowedErrors.MatchString(err.Unwrap().Error()) {
		return nil
	}
	return err
}

// commentsAndStrings matches source text in which brackets do not affect nesting. It also matches
// unterminated comments and strings, because a search would otherwise scan their text repeatedly.
var commentsAndStrings = regexp.MustCompile(`//[^\n]*|(?s:/\*.*?(?:\*/|$))|` +
	`"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?`)

// checkSourceLimits bounds the depth and size of the syntax tree before the parser builds it.
func checkSourceLimits(text string) error {
	var depth, tokens int
	var inWord bool
	text = commentsAndStrings.ReplaceAllString(text, `"`)
	for _, c := range text {
		switch c {
		case '{', '<', '[', '(':
			depth++
		case '}', '>', ']', ')':
			depth--
		}
		if depth > maxDepth {
			return errSchemaTooDeep
		}

		isWord := c == '_' || unicode.IsLetter(c) || unicode.IsDigit(c)
		continuesWord := isWord && inWord
		if c > ' ' && !continuesWord {
			tokens++
		}
		inWord = isWord
	}

	if tokens > maxSourceTokens {
		return fmt.Errorf("schema has more than %d tokens", maxSourceTokens)
	}
	return checkOptionFields(text)
}

func checkPackage(d *descriptorpb.FileDescriptorProto) error {
	if len(d.GetPackage()) > maxPackageNameBytes {
		return fmt.Errorf("package name exceeds %d bytes", maxPackageNameBytes)
	}
	if strings.Count(d.GetPackage(), ".") >= maxPackageComponents {
		return fmt.Errorf("package name has more than %d components", maxPackageComponents)
	}
	return nil
}

// checkSize enforces name lengths and adds d to the memory estimate before it is linked.
func (f *fileCompiler) checkSize(d *descriptorpb.FileDescriptorProto) error {
	if err := checkPackage(d); err != nil {
		return err
	}

	estimate := sizeEstimate{}
	estimate.add(d.ProtoReflect(), len(escapePackage(d.GetPackage())))
	if estimate.maxNameLen > maxNameBytes {
		return errNameTooLong
	}
	if estimate.groups > maxGroups {
		return fmt.Errorf("file has more than %d groups; use nested messages", maxGroups)
	}
	if estimate.optionMessages > maxOptionMessages {
		return fmt.Errorf("file has more than %d messages in option values; split it", maxOptionMessages)
	}
	return f.charge(estimate.bytes)
}

// charge adds to the memory estimate and enforces its limit.
func (f *fileCompiler) charge(bytes int) error {
	f.bytes += bytes
	if f.bytes > maxCompiledBytes {
		return errCompiledTooLarge
	}
	return nil
}

// sizeEstimate tracks the estimated compiled size of declarations and the other limited quantities.
type sizeEstimate struct{ bytes, maxNameLen, groups, optionMessages int }

// add accounts for a declaration and its children. Each stores its fully qualified name; scope is
// the length of the enclosing name. It stops at the limit, because declarations can share children.
func (e *sizeEstimate) add(m protoreflect.Message, scope int) {
	if e.bytes > maxCompiledBytes {
		return
	}
	if f := m.Descriptor().Fields().ByName("name"); f != nil && f.Kind() == protoreflect.StringKind {
		name := len(m.Get(f).String())
		e.maxNameLen = max(e.maxNameLen, name)
		scope += name + 1
	}

	field, _ := m.Interface().(*descriptorpb.FieldDescriptorProto)
	if field.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
		e.groups++
	}
	e.optionMessages += countOptionMessages(m)
	e.bytes += nameCopies*scope + len(m.GetUnknown()) + declarationBytes

	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Kind() == protoreflect.StringKind && !f.IsList():
			e.bytes += len(v.String())
		case f.Kind() == protoreflect.BytesKind && !f.IsList():
			e.bytes += len(v.Bytes())
		case f.Message() == nil && f.IsList(): // reserved names, for example
			e.bytes += declarationBytes * v.List().Len()
		case f.Message() == nil || f.IsMap():
			// Other scalars and maps add nothing to the estimate.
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
