package schema

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Confluent's Java library accepts packages and enums that the Go libraries reject. Troupe escapes
// them before it calls a library, and removes the escapes from the results. They are never stored.
const (
	escapePrefix = "_TroupeEscape"
	hyphenEscape = escapePrefix + "H" // replaces a hyphen in a package
	digitEscape  = escapePrefix + "D" // precedes a digit that starts a component of a package
	valueEscape  = escapePrefix + "V" // joins a conflicting value name to the name of its enum
	zeroEscape   = escapePrefix + "Z" // starts the name of an added first value
	aliasEscape  = zeroEscape + "0"   // a zeroEscape for which allow_alias was also added
)

var (
	errReservedText = fmt.Errorf("schema contains the reserved text %q", escapePrefix)

	leadingDigits = regexp.MustCompile(`(^|\.)(\d)`)
	sourceWords   = regexp.MustCompile(commentsAndStrings.String() + `|package\s+[\w.-]+|[\w.-]+`)
	floatLiteral  = regexp.MustCompile(`^-?\d*\.[^.]*$`)
	escapedAlias  = regexp.MustCompile(` *option allow_alias = true;\n((?: *option .*\n)* *` + aliasEscape + ")")
	escapedText   = regexp.MustCompile(digitEscape + "|" + valueEscape + `\w*| *` + zeroEscape + `\w* = 0;\n`)
)

// unescapeText removes the escapes from a name, a message or printed source.
func unescapeText(text string) string {
	if !strings.Contains(text, escapePrefix) {
		return text
	}
	text = escapedAlias.ReplaceAllString(text, "$1")
	return strings.ReplaceAll(escapedText.ReplaceAllString(text, ""), hyphenEscape, "-")
}

// unescapeError removes the escapes from the message of err, which may be nil.
func unescapeError(err error) error {
	if err == nil || !strings.Contains(err.Error(), escapePrefix) {
		return err
	}
	return errors.New(unescapeText(err.Error()))
}

// escapePackage escapes a name such as my-db.2024, which Kafka Connect derives from a topic.
func escapePackage(name string) string {
	if len(name) > maxPackageNameBytes {
		return name
	}
	return leadingDigits.ReplaceAllString(strings.ReplaceAll(name, "-", hyphenEscape), "${1}"+digitEscape+"$2")
}

// convertQualifier converts the part of a type name that can be a package.
func convertQualifier(name string, convert func(string) string) string {
	end := max(0, strings.LastIndexByte(name, '.'))
	return convert(name[:end]) + name[end:]
}

// escapeSourcePackages applies escapePackage to the package statement and to qualified names.
func escapeSourcePackages(text string) string {
	return sourceWords.ReplaceAllStringFunc(text, func(token string) string {
		if strings.ContainsAny(token[:1], `/"'`) || floatLiteral.MatchString(token) {
			return token
		}
		if words := strings.Fields(token); len(words) == 2 {
			return "package " + escapePackage(words[1])
		}
		return convertQualifier(token, escapePackage)
	})
}

// convertPackages converts the package of d and the qualifiers of its type names.
func convertPackages(d *descriptorpb.FileDescriptorProto, convert func(string) string) {
	if d.Package != nil {
		d.Package = new(convert(*d.Package))
	}

	forEachDeclaration(d, func(_ protoreflect.FullName, m proto.Message) {
		var names []*string
		switch m := m.(type) {
		case *descriptorpb.FieldDescriptorProto:
			names = []*string{m.TypeName, m.Extendee}
		case *descriptorpb.MethodDescriptorProto:
			names = []*string{m.InputType, m.OutputType}
		}

		for _, name := range names {
			if name != nil {
				*name = convertQualifier(*name, convert)
			}
		}
	})
}

// unquotedBytesDefault matches a bytes field in the layout of Confluent's Java library, which
// prints the default without quotes. The group is the value.
var unquotedBytesDefault = regexp.MustCompile(
	`(?m)^ *(?:optional |required )?bytes \w+ = \d+ \[(?:(?:\n.*[^;\n])*?\n *)?default = ` +
		`([^\s"'/].*?|)(?:\];$|,$|\n *\];)`)

// quoteBytesDefaults restores the quotes of each unquotedBytesDefault.
func quoteBytesDefaults(text string) string {
	var out strings.Builder
	for statement := range strings.SplitAfterSeq(text, ";\n") { // One search each keeps the cost linear.
		var match []int
		if strings.Contains(statement, "default = ") {
			match = unquotedBytesDefault.FindStringSubmatchIndex(statement)
		}
		if match != nil {
			start, end := match[2], match[3]
			statement = statement[:start] + quoteBytes(statement[start:end]) + statement[end:]
		}
		out.WriteString(statement)
	}
	return out.String()
}

// quoteBytes returns a string literal. value has escape sequences if Java read it from a
// descriptor, and otherwise one character per byte.
func quoteBytes(value string) string {
	var out strings.Builder
	for _, r := range strings.ReplaceAll(value, `\"`, `"`) {
		isHighByte := r > '~' && r <= 0xff
		if r < ' ' || r == '"' || isHighByte {
			fmt.Fprintf(&out, `\%03o`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return `"` + out.String() + `"`
}
