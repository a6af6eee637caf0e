package mutants

import (
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"slices"
	"strings"
)

// Patch replaces one sequence of Go tokens in a source file.
type Patch struct {
	// File is the slash-separated path relative to the repository root.
	File string
	// Old must match exactly once. Matching ignores comments, white space, semicolons and trailing
	// commas, so reformatting the file does not invalidate the patch.
	Old string
	// New replaces the source from the first to the last matched token. It must preserve the original
	// behavior unless mutant.Enabled("name") returns true.
	New string
}

// apply returns src with the patch applied. It fails unless Old matches exactly once.
func (p Patch) apply(src string) (string, error) {
	pattern, err := tokenize(p.Old)
	if err != nil {
		return "", fmt.Errorf("scan pattern: %w", err)
	}
	if len(pattern) == 0 {
		return "", errors.New("pattern contains no Go tokens")
	}

	tokens, err := tokenize(src)
	if err != nil {
		return "", fmt.Errorf("scan source: %w", err)
	}

	sameText := func(a, b sourceToken) bool { return a.text == b.text }
	var matches, start, end int
	for i := range len(tokens) - len(pattern) + 1 {
		if window := tokens[i : i+len(pattern)]; slices.EqualFunc(window, pattern, sameText) {
			matches++
			start, end = window[0].start, window[len(window)-1].end
		}
	}
	if matches != 1 {
		return "", fmt.Errorf("pattern %q has %d matches, want 1", p.Old, matches)
	}

	// A trailing newline could terminate a statement that continues after the match.
	return src[:start] + strings.TrimSpace(p.New) + src[end:], nil
}

// sourceToken is a Go token that occupies the byte range [start, end) of its source.
type sourceToken struct {
	text       string
	start, end int
}

// tokenize returns the tokens in a Go fragment, omitting comments, semicolons and commas that
// precede a closing bracket.
func tokenize(src string) ([]sourceToken, error) {
	var (
		s      scanner.Scanner
		errs   scanner.ErrorList
		tokens []sourceToken
	)
	file := token.NewFileSet().AddFile("", -1, len(src))
	s.Init(file, []byte(src), errs.Add, 0)

	for {
		pos, kind, text := s.Scan()
		switch kind {
		case token.EOF:
			return tokens, errs.Err()
		case token.SEMICOLON:
			continue
		case token.RPAREN, token.RBRACK, token.RBRACE:
			if n := len(tokens); n > 0 && tokens[n-1].text == "," {
				tokens = tokens[:n-1]
			}
		}

		if text == "" {
			text = kind.String()
		}
		start := file.Offset(pos)
		tokens = append(tokens, sourceToken{text: text, start: start, end: start + len(text)})
	}
}
