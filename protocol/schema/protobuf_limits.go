package schema

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// The Protobuf libraries cannot be interrupted. The functions in this file remove or reject the
// input for which they need more than linear time or memory.

// maxDescriptorMessages limits the messages in an encoded descriptor, including source locations.
// Each occupies as little as two bytes before decoding.
const maxDescriptorMessages = maxCompiledBytes / 512

// maxScannedColumns limits the sum of the column numbers that the parser computes.
const maxScannedColumns = 1 << 26

// maxRepeatedOptionBytes limits the text that a file gains when each range of an extensions
// statement receives a copy of the statement's options.
const maxRepeatedOptionBytes = 16 << 10

// maxOptionMessages limits the messages in a file's option values. Each occupies as little as two
// bytes, but more than a kilobyte while it is interpreted or printed.
const maxOptionMessages = 25_000

// maxOptionFields limits the fields in one option value. The parser's stack grows by about a
// kilobyte for each.
const maxOptionFields = 25_000

var (
	errNameTooLong      = fmt.Errorf("name exceeds %d bytes", maxNameBytes)
	errCompiledTooLarge = fmt.Errorf("compiled schema and its references exceed %d MiB", maxCompiledBytes>>20)
)

// blankComments replaces comments with spaces, and preserves the positions of all tokens. For each
// comment, the lexer would scan its line from the start.
func blankComments(text string) string {
	return commentsAndStrings.ReplaceAllStringFunc(text, func(token string) string {
		isBlock := strings.HasPrefix(token, "/*") && strings.HasSuffix(token[2:], "*/")
		if !isBlock && !strings.HasPrefix(token, "//") {
			return token
		}

		return strings.Map(func(r rune) rune {
			if r == '\n' || r == '\t' {
				return r
			}
			return ' '
		}, token)
	})
}

// checkOptionFields enforces maxOptionFields. In text, a quote must replace each comment and
// string.
func checkOptionFields(text string) error {
	var depth, fields int // of the current option value
	var previous rune
	for _, c := range text {
		switch {
		case c <= ' ' || c == '"':
			continue
		case depth == 0:
			if previous == '=' && c == '{' {
				depth = 1
				fields = 0
			}
		case c == ':':
			fields++
		case strings.ContainsRune("{<[", c):
			depth++
			if previous != ':' {
				fields++
			}
		case strings.ContainsRune("}>]", c):
			depth--
		}

		if fields > maxOptionFields {
			return fmt.Errorf("option value has more than %d fields", maxOptionFields)
		}
		previous = c
	}
	return nil
}

// checkSyntaxTree must precede the conversion of tree to a descriptor, which repeats the names of a
// scope for each declaration, and the options of an extensions statement for each range.
func checkSyntaxTree(tree *ast.FileNode) error {
	var repeatedBytes, columns int

	// The parser scans the line of each import and reserved name to compute its position.
	chargePositions := func(statement ast.CompositeNode) error {
		for _, n := range statement.Children() {
			columns += tree.NodeInfo(n).Start().Col
			if columns > maxScannedColumns {
				return errors.New("too many imports or reserved names are on long lines; add line breaks")
			}
		}
		return nil
	}

	return ast.Walk(tree, &ast.SimpleVisitor{
		DoVisitIdentNode: func(n *ast.IdentNode) error {
			if len(n.Val) > maxPackageNameBytes { // checkSize applies the lower limit of other names
				return errNameTooLong
			}
			return nil
		},
		DoVisitImportNode: func(n *ast.ImportNode) error { return chargePositions(n) },
		DoVisitReservedNode: func(n *ast.ReservedNode) error {
			if len(n.Ranges) > 0 {
				return nil
			}
			return chargePositions(n)
		},
		DoVisitMessageNode: func(n *ast.MessageNode) error { return checkFieldNames(tree, n.Decls) },
		DoVisitGroupNode:   func(n *ast.GroupNode) error { return checkFieldNames(tree, n.Decls) },
		DoVisitExtensionRangeNode: func(n *ast.ExtensionRangeNode) error {
			if n.Options != nil {
				repeatedBytes += (len(n.Ranges) - 1) * len(tree.NodeInfo(n.Options).RawText())
			}
			if repeatedBytes > maxRepeatedOptionBytes {
				return errors.New("too many extension ranges share their options; use one statement per range")
			}
			return nil
		},
	})
}

// checkFieldNames rejects duplicates. The parser needs cubic time to name the oneofs of optional
// fields that have the same name.
func checkFieldNames(tree *ast.FileNode, declarations []ast.MessageElement) error {
	seen := map[string]bool{}
	for _, d := range declarations {
		if field, ok := d.(*ast.FieldNode); ok {
			if seen[field.Name.Val] {
				return fmt.Errorf("%v: field %q is already declared", tree.NodeInfo(field).Start(), field.Name.Val)
			}
			seen[field.Name.Val] = true
		}
	}
	return nil
}

// countMessages returns the number of messages that decoding data as m allocates. Like the decoder,
// it stops at malformed data and at maxDepth.
func countMessages(m protoreflect.MessageDescriptor, data []byte, depth int) int {
	count := 1
	for len(data) > 0 && depth < maxDepth {
		number, wire, size := protowire.ConsumeField(data)
		if size < 0 {
			break
		}
		if f := m.Fields().ByNumber(number); f != nil && f.Message() != nil && wire == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(data)
			value, _ := protowire.ConsumeBytes(data[tagSize:])
			count += countMessages(f.Message(), value, depth+1)
		}
		data = data[size:]
	}
	return count
}

// countOptionMessages returns an upper bound for the messages in the custom option values that m
// holds directly, as text or encoded. Their types are unknown before linking.
func countOptionMessages(m protoreflect.Message) int {
	option, _ := m.Interface().(*descriptorpb.UninterpretedOption)
	text := option.GetAggregateValue()
	encoded, _ := countUntypedMessages(m.GetUnknown(), 0)
	return encoded + strings.Count(text, "{") + strings.Count(text, "<")
}

// countUntypedMessages counts the nested values in data that could be messages, and reports whether
// data itself could be one.
func countUntypedMessages(data []byte, depth int) (count int, isMessage bool) {
	openGroups := 0
	for len(data) > 0 && depth <= maxDepth {
		number, wire, size := protowire.ConsumeTag(data)
		if size < 0 {
			break
		}
		data = data[size:]

		switch wire {
		case protowire.StartGroupType:
			openGroups++
			continue
		case protowire.EndGroupType:
			if openGroups == 0 {
				return count, false
			}
			openGroups--
			count++
			continue
		case protowire.BytesType:
			value, n := protowire.ConsumeBytes(data)
			nested, ok := countUntypedMessages(value, depth+1)
			count += nested
			if ok && n > 0 {
				count++
			}
		}

		size = protowire.ConsumeFieldValue(number, wire, data)
		if size < 0 {
			return count, false
		}
		data = data[size:]
	}
	return count, len(data) == 0
}
