package archtest

import (
	"fmt"
	"go/ast"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	quotedPath   = regexp.MustCompile("`((?:actors|raft|storage|protocol|cmd|e2e|docs|deploy)/[\\w./-]*\\w)`")
	relativeLink = regexp.MustCompile(`\]\(([^)#: ]*)(?:#([^)]*))?\)`)
	symbolSuffix = regexp.MustCompile(`\.[A-Z]\w*$`)
	testName     = regexp.MustCompile(`\bTest[A-Z]\w+`)

	codeBlock   = regexp.MustCompile("(?ms)^```.*?^```")
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)

	lineBreak   = regexp.MustCompile(`\n\s*(?://|#)?\s*`)
	linkSyntax  = regexp.MustCompile(`\[|\]\([^)]*\)`)
	adrCitation = regexp.MustCompile(`\bADR \d+|\bADRs (?:\d+(?:, | and )?)+`)
	digits      = regexp.MustCompile(`\d+`)
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repo, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// headingAnchors returns the GitHub anchors of the headings in a Markdown document.
func headingAnchors(text string) (anchors []string) {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return anchors
}

// Paths in backquotes are relative to the repository root. They may omit the .go extension or end
// in an exported identifier. Links are relative to the document.
func TestDocumentedPathsExist(t *testing.T) {
	docs, err := findFiles(".md", func(dir string) bool { return path.Base(dir) == "node_modules" })
	if err != nil {
		t.Fatal(err)
	}

	anchors := make(map[string][]string)
	for _, doc := range docs {
		anchors[doc] = headingAnchors(readFile(t, doc))
	}

	checked := 0
	for _, doc := range docs {
		for i, line := range strings.Split(readFile(t, doc), "\n") {
			for _, m := range quotedPath.FindAllStringSubmatch(line, -1) {
				checked++
				if name := symbolSuffix.ReplaceAllString(m[1], ""); !exists(name) && !exists(name+".go") {
					t.Errorf("%s:%d: path %s does not exist", doc, i+1, m[1])
				}
			}
			for _, m := range relativeLink.FindAllStringSubmatch(line, -1) {
				checked++
				target, anchor := doc, m[2]
				if m[1] != "" {
					target = path.Join(path.Dir(doc), m[1])
				}
				if !exists(target) {
					t.Errorf("%s:%d: link target %s does not exist", doc, i+1, target)
				} else if anchor != "" && path.Ext(target) == ".md" && !slices.Contains(anchors[target], anchor) {
					t.Errorf("%s:%d: %s has no heading #%s", doc, i+1, target, anchor)
				}
			}
		}
	}
	if checked < 100 {
		t.Errorf("found only %d paths in the documentation, want at least 100", checked)
	}
}

// These documents cite tests as evidence, so renaming or deleting a test must update them.
func TestDocumentedTestsExist(t *testing.T) {
	declared := make(map[string]bool)
	for _, f := range allFiles(t) {
		for _, decl := range f.syntax.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && f.isTest {
				declared[fn.Name.Name] = true
			}
		}
	}
	docs, err := findFiles(".md", func(dir string) bool {
		return dir != "docs" && !within(dir, "docs/adr", "docs/internals")
	})
	if err != nil || !slices.Contains(docs, "ARCHITECTURE.md") {
		t.Fatalf("listing documents: found %v, error %v", docs, err)
	}
	for _, doc := range docs {
		for _, name := range testName.FindAllString(readFile(t, doc), -1) {
			if !declared[name] {
				t.Errorf("%s: test %s does not exist", doc, name)
			}
		}
	}
}

func TestADRNumbersAreUnique(t *testing.T) {
	docs, err := fs.Glob(repo, "docs/adr/[0-9]*.md")
	if err != nil || len(docs) == 0 {
		t.Fatalf("listing ADRs: found %d files, error %v", len(docs), err)
	}
	byNumber := make(map[string]string)
	for _, doc := range docs {
		number, _, _ := strings.Cut(path.Base(doc), "-")
		if other, ok := byNumber[number]; ok {
			t.Errorf("%s and %s have the same number", doc, other)
		}
		byNumber[number] = doc
		if want := "# " + strings.TrimLeft(number, "0") + ". "; !strings.HasPrefix(readFile(t, doc), want) {
			t.Errorf("%s: title must start with %q", doc, want)
		}
	}
}

// A citation can be wrapped across lines, and its numbers can be links.
func TestCitedADRsExist(t *testing.T) {
	cited := 0
	for _, ext := range []string{".go", ".md", ".proto", ".txt", ".yaml", ".yml"} {
		names, err := findFiles(ext, func(dir string) bool { return path.Base(dir) == "node_modules" })
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			text := readFile(t, name)
			if !strings.Contains(text, "ADR") {
				continue
			}
			text = linkSyntax.ReplaceAllString(lineBreak.ReplaceAllString(text, " "), "")
			for _, citation := range adrCitation.FindAllString(text, -1) {
				for _, n := range digits.FindAllString(citation, -1) {
					cited++
					if found, _ := fs.Glob(repo, fmt.Sprintf("docs/adr/%04s-*.md", n)); len(found) == 0 {
						t.Errorf("%s: ADR %s does not exist", name, n)
					}
				}
			}
		}
	}
	if cited < 100 {
		t.Errorf("found only %d ADR citations, want at least 100", cited)
	}
}
