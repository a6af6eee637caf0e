package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

var (
	// brokerRoots contain the code that stores or transmits data.
	brokerRoots = []string{"actors", "cmd", "protocol", "raft", "storage"}

	// goldenFile matches the golden files and stored fixtures. Put new files in testdata/golden.
	goldenFile = regexp.MustCompile(
		`/testdata/(golden/|messages/|upgrade/|pack\.hex$|point-v\d+\.json$|tls-ssl\.json$)`)

	// goldenTest matches the tests that pin binary encodings with hexadecimal strings.
	goldenTest = regexp.MustCompile(`^Test\w*(Golden|Encoding)`)

	// hexEncoding matches at least four bytes, which excludes ordinary words and numbers.
	hexEncoding = regexp.MustCompile(`^([0-9a-f]{2}){4,}$`)
)

const goldenRemedy = "Released builds write and read this encoding, so restore both it and the code that produces " +
	"it. Add a field, or add a new format with its own golden value that waits for a level of troupe.version."

// checkGoldens reports the released golden files, fixtures and inline golden values that have
// changed. The tests of each package compare today's encodings with them.
func (c comparison) checkGoldens() ([]string, error) {
	files, fileErr := c.checkGoldenFiles()
	values, valueErr := c.checkGoldenValues()
	return append(files, values...), errors.Join(fileErr, valueErr)
}

func (c comparison) checkGoldenFiles() (problems []string, err error) {
	names, err := listFiles(c.previous, goldenFile.MatchString, ".")
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		released, err := fs.ReadFile(c.previous, name)
		if err != nil {
			return nil, err
		}
		if current, err := fs.ReadFile(c.current, name); err != nil || !bytes.Equal(current, released) {
			problems = append(problems, fmt.Sprintf("%s was changed or removed (undo: git checkout %s -- %[1]s). %[3]s",
				name, c.shortRelease(), goldenRemedy))
		}
	}
	return problems, nil
}

func (c comparison) checkGoldenValues() (problems []string, err error) {
	released, err := goldenValues(c.previous)
	if err != nil {
		return nil, err
	}
	current, err := goldenValues(c.current)
	if err != nil {
		return nil, err
	}

	for _, value := range slices.Sorted(maps.Keys(released)) {
		if current[value] == "" {
			problems = append(problems, fmt.Sprintf("%s: the golden value %.40q of %s was changed or removed. %s",
				released[value], value, c.shortRelease(), goldenRemedy))
		}
	}
	return problems, nil
}

// goldenValues returns the encodings that are written in test code, with the file of each. They are
// the hexadecimal strings in golden tests, and the constants that are named golden.
func goldenValues(tree fs.FS) (map[string]string, error) {
	files, err := parseFiles(tree, isTestFile, brokerRoots...)
	if err != nil {
		return nil, err
	}

	values := map[string]string{}
	for _, f := range files {
		for n := range ast.Preorder(f.File) {
			for _, value := range goldenValuesOf(n) {
				values[value] = f.path
			}
		}
	}
	return values, nil
}

func goldenValuesOf(declaration ast.Node) []string {
	switch d := declaration.(type) {
	case *ast.FuncDecl:
		if goldenTest.MatchString(d.Name.Name) {
			return slices.DeleteFunc(constantStrings(d), func(s string) bool { return !hexEncoding.MatchString(s) })
		}
	case *ast.ValueSpec:
		if d.Names[0].Name == "golden" {
			return constantStrings(d)
		}
	}
	return nil
}

// constantStrings returns the string literals in root. It joins concatenated literals, so that
// wrapping a value differently does not change it.
func constantStrings(root ast.Node) (values []string) {
	ast.Inspect(root, func(n ast.Node) bool {
		value, isConstant := constantString(n)
		if isConstant {
			values = append(values, value)
		}
		return !isConstant
	})
	return values
}

func constantString(n ast.Node) (value string, ok bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		value, err := strconv.Unquote(n.Value)
		return value, err == nil && n.Kind == token.STRING
	case *ast.BinaryExpr:
		left, leftOK := constantString(n.X)
		right, rightOK := constantString(n.Y)
		return left + right, leftOK && rightOK && n.Op == token.ADD
	}
	return "", false
}
