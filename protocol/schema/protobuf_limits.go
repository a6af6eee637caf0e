package schema

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The Protobuf libraries cannot be interrupted. The functions in this file remove or reject the
// input for which they need more than linear time or memory.

// maxDescriptorMessages limits the messages in an encoded descriptor, including source locations.
// Each occupies as little as two bytes before decoding.
const maxDescriptorMessages = maxCompiledBytes / 512

// maxScannedColumns limits the sum of the column numbers that the parser computes.
const maxScannedColumns = 1 << 26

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

// checkSyntaxTree must precede the conversion of tree to a descriptor, which repeats the names of a
// scope for each declaration, and the options of an extensions statement for each range.
func checkSyntaxTree(tree *ast.FileNode) error {
	rangeOptions, columns := 0, 0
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
			rangeOptions += len(n.Ranges) * len(n.Options.GetElements())
			if rangeOptions > maxCompiledBytes/declarationBytes {
				return errCompiledTooLarge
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
