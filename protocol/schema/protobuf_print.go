package schema

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// printStyle selects a variant of .proto source.
type printStyle struct {
	qualify bool // use fully qualified names
	sort    bool // sort imports, fields, enum values and reservations
}

// printVerified prints d and checks that the text has the same meaning and prints unchanged.
func (s *protobufSchema) printVerified(
	d *descriptorpb.FileDescriptorProto, style printStyle,
) (printed string, err error) {
	defer recoverError(&err)
	text, err := s.print(d, style)
	if err != nil || text == s.text {
		return text, err
	}

	// The text must fit in the memory that the imports leave.
	loader := fileCompiler{bytes: s.files.bytes - s.files.rootBytes}
	source, err := loader.parse(rootSchemaPath, text)
	if err != nil {
		return "", err
	}
	file, err := s.files.linkFile(source)
	if err != nil {
		return "", err
	}

	reloaded := s.describe(source, file)
	again, err := s.print(reloaded, style)
	if err == nil && (again != text || !maps.Equal(outline(d), outline(reloaded))) {
		err = errors.New("printing changed the schema")
	}
	return text, err
}

// outline returns the index of each message and the types that each field or method uses.
func outline(d *descriptorpb.FileDescriptorProto) map[protoreflect.FullName]string {
	entries := map[protoreflect.FullName]string{}
	forEachDeclaration(d, func(name protoreflect.FullName, m proto.Message) {
		var messages []*descriptorpb.DescriptorProto
		switch m := m.(type) {
		case *descriptorpb.FileDescriptorProto:
			messages = m.MessageType
		case *descriptorpb.DescriptorProto:
			messages = m.NestedType
		case *descriptorpb.FieldDescriptorProto:
			entries[name] = fmt.Sprintln(m.GetLabel(), m.GetType(), m.GetTypeName(), m.GetExtendee())
		case *descriptorpb.MethodDescriptorProto:
			entries[name] = m.GetInputType() + " " + m.GetOutputType()
		}

		for i, nested := range messages {
			if !nested.GetOptions().GetMapEntry() {
				entries[name.Append(protoreflect.Name(nested.GetName()))] = fmt.Sprint(i)
			}
		}
	})
	return entries
}

// print returns .proto source without comments.
func (s *protobufSchema) print(d *descriptorpb.FileDescriptorProto, style printStyle) (string, error) {
	if err := s.checkOptionSizes(d); err != nil {
		return "", err
	}

	d = proto.CloneOf(d)
	if style.sort {
		forEachDeclaration(d, sortDeclaration)
	}

	var order declarationOrder
	for i, m := range d.MessageType {
		order.addMessage(m, []int32{fileMessagesTag, int32(i)}, style.sort)
	}
	d.SourceCodeInfo = &descriptorpb.SourceCodeInfo{Location: order}
	file, err := s.files.linkFile(d)
	if err != nil {
		return "", err
	}

	printer := protoprint.Printer{
		Compact:                                true,
		ForceFullyQualifiedNames:               style.qualify,
		ShortOptionsExpansionThresholdCount:    math.MaxInt32,
		ShortOptionsExpansionThresholdLength:   math.MaxInt32,
		MessageLiteralExpansionThresholdLength: math.MaxInt32,
	}
	var out limitedWriter
	if err := printer.PrintProtoFile(file, &out); err != nil {
		return "", err
	}
	return layOutSource(respellForWire(unescapeText(string(out))), importStatements(d, style.sort)), nil
}

var (
	stringsAndSigns = regexp.MustCompile(commentsAndStrings.String() + `|\+|- `)
	escapeSequences = regexp.MustCompile(`\\(?:u\w{4}|U\w{8}|.)`)
)

// respellForWire rewrites the literals that Wire, the parser of Confluent's Java library, rejects
// or misreads: "1e+10", "- 1" and Unicode escapes.
func respellForWire(source string) string {
	return stringsAndSigns.ReplaceAllStringFunc(source, func(token string) string {
		switch token {
		case "+":
			return ""
		case "- ":
			return "-"
		}
		return escapeSequences.ReplaceAllStringFunc(token, func(escape string) string {
			if r, _, _, err := strconv.UnquoteChar(escape, '"'); err == nil && r >= utf8.RuneSelf {
				return string(r)
			}
			return escape
		})
	})
}

// checkOptionSizes bounds the cost of printing option values, which can expand like record data.
func (s *protobufSchema) checkOptionSizes(d *descriptorpb.FileDescriptorProto) (err error) {
	budget := newMessageBudget(MaxSchemaBytes, s.types)
	decoder := proto.UnmarshalOptions{RecursionLimit: maxDepth, Resolver: s.types, AllowPartial: true}
	forEachOptions(d, func(_ protoreflect.FullName, _ proto.Message, options protoreflect.Message) {
		custom := options.New()
		err = cmp.Or(err, decoder.Unmarshal(options.GetUnknown(), custom.Interface()))
		err = cmp.Or(err, budget.charge(custom))
	})

	if errors.Is(err, errLargeValue) {
		return errSchemaTooLarge
	}
	return err
}

// limitedWriter collects up to MaxSchemaBytes.
type limitedWriter []byte

// Write implements io.Writer.
func (w *limitedWriter) Write(b []byte) (int, error) {
	if len(*w)+len(b) > MaxSchemaBytes {
		return 0, errSchemaTooLarge
	}
	*w = append(*w, b...)
	return len(b), nil
}

func importStatements(d *descriptorpb.FileDescriptorProto, sorted bool) string {
	var private, public []string
	for i, path := range d.Dependency {
		if slices.Contains(d.PublicDependency, int32(i)) {
			public = append(public, fmt.Sprintf("import public %q;\n", path))
		} else {
			private = append(private, fmt.Sprintf("import %q;\n", path))
		}
	}

	if sorted {
		slices.Sort(private)
		slices.Sort(public)
	}
	return strings.Join(append(private, public...), "")
}

// layOutSource restores the declared imports, which linkFile replaces, and separates sections with
// blank lines like Confluent's registry.
func layOutSource(compact, imports string) string {
	var header, body strings.Builder
	previous := map[int]string{} // section of the last statement at each indentation
	for line := range strings.Lines(compact) {
		statement := strings.TrimLeft(line, " ")
		indent := len(line) - len(statement)
		section, _, _ := strings.Cut(statement, " ")

		switch {
		case indent == 0 && section == "import":
			continue
		case indent == 0 && slices.Contains([]string{"syntax", "edition", "package"}, section):
			header.WriteString(line)
			continue
		case section == "}\n":
			delete(previous, indent+2)
			section = previous[indent]
		case section == "enum":
			section = "message"
		case !slices.Contains([]string{"message", "option", "reserved", "oneof", "extensions", "extend", "service"}, section):
			section = "field"
		}

		if last, ok := previous[indent]; last != section && (ok || indent == 0) {
			body.WriteByte('\n')
		}
		previous[indent] = section
		body.WriteString(line)
	}

	if imports != "" {
		header.WriteString("\n" + imports)
	}
	return header.String() + body.String()
}

func sortByKey[T any](items []T, key func(T) int32) {
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}

// sortDeclaration sorts the parts of a declaration whose order has no meaning.
func sortDeclaration(_ protoreflect.FullName, m proto.Message) {
	switch m := m.(type) {
	case *descriptorpb.DescriptorProto:
		slices.Sort(m.ReservedName)
		sortByKey(m.ReservedRange, (*descriptorpb.DescriptorProto_ReservedRange).GetStart)
		sortByKey(m.ExtensionRange, (*descriptorpb.DescriptorProto_ExtensionRange).GetStart)
	case *descriptorpb.EnumDescriptorProto:
		slices.Sort(m.ReservedName)
		sortByKey(m.ReservedRange, (*descriptorpb.EnumDescriptorProto_EnumReservedRange).GetStart)
		sortByKey(m.Value[1:], (*descriptorpb.EnumValueDescriptorProto).GetNumber) // the first is the default
	}
}

// orderFields moves oneofs after the other fields, and optionally sorts fields by number.
func orderFields(fields []*descriptorpb.FieldDescriptorProto, byNumber bool) {
	if byNumber {
		sortByKey(fields, (*descriptorpb.FieldDescriptorProto).GetNumber)
	}

	firstMember := map[int32]int32{}
	for i, f := range slices.Backward(fields) {
		if f.OneofIndex != nil {
			firstMember[*f.OneofIndex] = int32(i)
		}
	}

	sortByKey(fields, func(f *descriptorpb.FieldDescriptorProto) int32 {
		if f.OneofIndex == nil || f.GetProto3Optional() {
			return -1
		}
		return firstMember[*f.OneofIndex]
	})
}

// Field numbers in descriptor.proto, which form the paths of source locations.
const (
	fileMessagesTag   = 4
	fieldsTag         = 2
	nestedMessagesTag = 3
	reservedRangesTag = 9
	reservedNamesTag  = 10
)

// declarationOrder holds artificial source locations, which determine the printer's output order.
type declarationOrder []*descriptorpb.SourceCodeInfo_Location

func (o *declarationOrder) add(path []int32) {
	*o = append(*o, &descriptorpb.SourceCodeInfo_Location{Path: path, Span: []int32{int32(len(*o) + 1), 0, 1}})
}

// addMessage places fields before nested messages where possible. Maps and groups declare messages
// implicitly, so a nested message precedes them if its index would otherwise change.
func (o *declarationOrder) addMessage(m *descriptorpb.DescriptorProto, path []int32, byNumber bool) {
	child := func(tag int32, i int) []int32 { return append(slices.Clip(path), tag, int32(i)) }

	o.add(path)
	for i := range m.ReservedRange {
		o.add(child(reservedRangesTag, i))
	}
	for i := range m.ReservedName {
		o.add(child(reservedNamesTag, i))
	}

	typeName := func(f *descriptorpb.FieldDescriptorProto) string {
		return string(protoreflect.FullName(f.GetTypeName()).Name())
	}
	implicit := map[string]bool{}
	for _, nested := range m.NestedType {
		implicit[nested.GetName()] = nested.GetOptions().GetMapEntry()
	}
	for _, f := range m.Field {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			implicit[typeName(f)] = true
		}
	}

	orderFields(m.Field, byNumber)
	next := 0
	for i, f := range m.Field {
		for pending := implicit[typeName(f)]; pending && next < len(m.NestedType); next++ {
			o.addMessage(m.NestedType[next], child(nestedMessagesTag, next), byNumber)
			pending = !implicit[m.NestedType[next].GetName()]
		}
		o.add(child(fieldsTag, i))
	}

	for ; next < len(m.NestedType); next++ {
		o.addMessage(m.NestedType[next], child(nestedMessagesTag, next), byNumber)
	}
}
