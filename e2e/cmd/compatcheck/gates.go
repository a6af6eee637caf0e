package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// levelsFile declares the levels of troupe.version, as constants whose names start with Level.
const levelsFile = "raft/metadata/features.go"

// levelComment captures the level in the comment of a format.
var levelComment = regexp.MustCompile(`(?i:requires)\s+(?:metadata\.)?(Level\w+)`)

// Categories of formats.
const (
	entryKind       = "partition entry kind"
	remoteOperation = "remote log operation"
	snapshotSection = "snapshot section"
	metadataCommand = "metadata command"
)

// format is a kind of log entry, metadata command or snapshot section. A build stops at a format
// that it does not know.
type format struct {
	category, name string
	comment        string
}

// checkGates reports the formats that the previous release does not know, and that do not wait for
// a level of troupe.version that this release lacks.
func (c comparison) checkGates() (problems []string, err error) {
	released, err := readFormats(c.previous)
	if err != nil {
		return nil, fmt.Errorf("release %s: %w", c.shortRelease(), err)
	}
	current, err := readFormats(c.current)
	if err != nil {
		return nil, err
	}

	for _, encoding := range slices.Sorted(maps.Keys(current)) {
		if _, isReleased := released[encoding]; isReleased {
			continue
		}

		f := current[encoding]
		flaw, err := c.findGateFlaw(f)
		if err != nil {
			return nil, err
		}
		if flaw != "" {
			problems = append(problems, fmt.Sprintf("the %s %s would stop the nodes of release %s, and %s. Add a "+
				"constant LevelName with the next level of troupe.version to %s, write the format only if "+
				"Image.Feature(ClusterVersion) has reached it, and add \"Requires LevelName.\" to the comment "+
				"of %[2]s.", f.category, f.name, c.shortRelease(), flaw, levelsFile))
		}
	}
	return problems, nil
}

// findGateFlaw returns the reason why f is not tied to a new level, or "" if it is.
func (c comparison) findGateFlaw(f format) (string, error) {
	m := levelComment.FindStringSubmatch(f.comment)
	if m == nil {
		return "its comment names no feature level", nil
	}
	name := m[1]

	releasedLevels, err := readLevels(c.previous)
	if err != nil {
		return "", err
	}
	levels, err := readLevels(c.current)
	if err != nil {
		return "", err
	}
	isChecked, err := isLevelUsed(c.current, name)
	if err != nil {
		return "", err
	}

	const initialLevel = 1 // It has no constant.
	maxReleased := slices.Max(append(slices.Collect(maps.Values(releasedLevels)), initialLevel))
	switch level, isDeclared := levels[name]; {
	case !isDeclared:
		return name + " is not an integer constant in " + levelsFile, nil
	case level <= maxReleased:
		return fmt.Sprintf("that release already supports %s (level %d)", name, level), nil
	case !isChecked:
		return "no code checks " + name, nil
	}
	return "", nil
}

// readLevels returns the levels of troupe.version by name.
func readLevels(tree fs.FS) (map[string]int, error) {
	files, err := parseFiles(tree, isProductionFile, levelsFile)
	levels := map[string]int{}
	for _, c := range constants(files) {
		if level, err := strconv.Atoi(c.value); err == nil && strings.HasPrefix(c.name, "Level") {
			levels[c.name] = level
		}
	}
	return levels, err
}

// isLevelUsed reports whether a function of the broker refers to a level.
func isLevelUsed(tree fs.FS, name string) (bool, error) {
	files, err := parseFiles(tree, isProductionFile, brokerRoots...)
	for _, f := range files {
		for _, declaration := range f.Decls {
			if function, isFunction := declaration.(*ast.FuncDecl); isFunction && mentions(function, name) {
				return true, nil
			}
		}
	}
	return false, err
}

func mentions(root ast.Node, name string) bool {
	for n := range ast.Preorder(root) {
		if id, isIdent := n.(*ast.Ident); isIdent && id.Name == name {
			return true
		}
	}
	return false
}

// readFormats returns all formats by their category and encoded value, so that a renamed Go
// identifier is not a new format.
func readFormats(tree fs.FS) (map[string]format, error) {
	partition, err := parseFiles(tree, isProductionFile, "raft/partition")
	if err != nil {
		return nil, err
	}
	metadata, err := parseFiles(tree, isProductionFile, "raft/metadata")
	if err != nil {
		return nil, err
	}

	formats, categories := map[string]format{}, map[string]bool{}
	add := func(f format, value string) {
		formats[f.category+" "+value] = f
		categories[f.category] = true
	}
	for _, c := range constants(partition) {
		if category := c.formatCategory(); category != "" {
			add(format{category, c.name, c.comment}, c.value)
		}
	}
	for _, field := range commandFields(metadata) {
		name := identifier(field.Type)
		add(format{metadataCommand, name, field.Doc.Text() + field.Comment.Text()}, cmp.Or(jsonTag(field), name))
	}

	// Otherwise, moving or renaming the declarations would disable the check.
	for _, category := range []string{entryKind, remoteOperation, snapshotSection, metadataCommand} {
		if !categories[category] {
			return nil, fmt.Errorf("found no %s: adapt readFormats", category)
		}
	}
	return formats, nil
}

// formatCategory returns the category of a constant in raft/partition, or "" if it is not a format.
func (c constant) formatCategory() string {
	switch {
	case strings.HasPrefix(c.name, "max"): // an alias of the last format
		return ""
	case strings.HasPrefix(c.name, "Kind"):
		return entryKind
	case c.typ == "RemoteOp":
		return remoteOperation
	case strings.HasSuffix(c.name, "Section"):
		return snapshotSection
	}
	return ""
}

// commandFields returns the pointer fields of metadata.Command, one for each type of command.
func commandFields(files []sourceFile) []*ast.Field {
	for _, f := range files {
		for n := range ast.Preorder(f.File) {
			if spec, isType := n.(*ast.TypeSpec); isType && spec.Name.Name == "Command" {
				return slices.DeleteFunc(fieldsOf(spec.Type), func(field *ast.Field) bool {
					_, isPointer := field.Type.(*ast.StarExpr)
					return !isPointer
				})
			}
		}
	}
	return nil
}
