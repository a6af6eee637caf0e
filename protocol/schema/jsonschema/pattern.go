package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxPatternCost limits all patterns of a schema together. The unit is about one instruction.
const maxPatternCost = 250_000

var (
	errPatternLimit = errors.New("patterns exceed the size limit; use fewer patterns or smaller repetition counts")

	escapeSequence = regexp.MustCompile(`\\u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2})|\\u[0-9a-fA-F]{4}|\\.`)
	ignoreCaseFlag = regexp.MustCompile(`\(\?[a-zA-Z]*i`)
	wideRange      = regexp.MustCompile(`-(\\x|[^\x00-\x7f])`)
)

// pattern is a regular expression.
type pattern struct {
	source   string
	program  *syntax.Prog // nil if the expression uses features that RE2 lacks
	anchored bool
}

// compilePattern compiles source and charges its size to b.
func compilePattern(source string, b *budget) (*pattern, error) {
	// Go's syntax has no \u escapes, so they become \x{...}. A surrogate pair is one character.
	translated := escapeSequence.ReplaceAllStringFunc(source, func(s string) string {
		if len(s) == len(`\uD800\uDC00`) {
			var high, low rune
			_, _ = fmt.Sscanf(s, `\u%x\u%x`, &high, &low) // escapeSequence has checked the digits.
			return fmt.Sprintf(`\x{%x}`, utf16.DecodeRune(high, low))
		}
		if len(s) == len(`\u0000`) {
			return `\x{` + s[2:] + `}`
		}
		return s
	})

	// The parser expands Unicode classes, and visits every character of a case-insensitive range.
	cost := len(source) + 200*(strings.Count(source, `\p`)+strings.Count(source, `\P`))
	if ignoreCaseFlag.MatchString(source) {
		cost += 5000 * len(wideRange.FindAllStringIndex(translated, -1))
	}
	if !b.spend(cost) {
		return nil, errPatternLimit
	}

	p := &pattern{source: strings.Clone(source)}
	parsed, err := syntax.Parse(translated, syntax.Perl)
	if err != nil {
		if isUnsupportedSyntax(err) {
			return p, nil
		}
		return nil, err
	}

	if !b.spend(programSize(parsed)) {
		return nil, errPatternLimit
	}

	trimLeadingRepeats(parsed)
	if p.program, err = syntax.Compile(parsed.Simplify()); err != nil {
		return nil, err
	}
	p.anchored = p.program.StartCond()&syntax.EmptyBeginText != 0
	return p, nil
}

// trimLeadingRepeats replaces x{n,m} at the start of an unanchored expression with x{n}. A search
// accepts the same strings, but no longer tracks m partial matches at each position.
func trimLeadingRepeats(re *syntax.Regexp) {
	switch re.Op {
	case syntax.OpRepeat:
		re.Max = re.Min
	case syntax.OpConcat, syntax.OpCapture:
		trimLeadingRepeats(re.Sub[0])
	case syntax.OpAlternate:
		for _, sub := range re.Sub {
			trimLeadingRepeats(sub)
		}
	}
}

// isUnsupportedSyntax reports whether the rejected expression may be valid in ECMAScript or Java.
func isUnsupportedSyntax(err error) bool {
	e, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		return false
	}
	switch e.Code {
	case syntax.ErrInvalidPerlOp, syntax.ErrInvalidNamedCapture, syntax.ErrInvalidEscape, syntax.ErrInvalidRepeatSize:
		return true
	case syntax.ErrInvalidRepeatOp: // possessive quantifier
		return strings.HasSuffix(e.Expr, "+")
	case syntax.ErrInvalidCharRange: // unknown Unicode class
		return strings.HasPrefix(strings.ToLower(e.Expr), `\p`)
	case syntax.ErrMissingBracket:
		return strings.HasPrefix(e.Expr, "[^]")
	}
	return false
}

// programSize estimates the instruction count after repetitions are expanded.
func programSize(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	return size * max(1, re.Min, re.Max)
}

// String returns the source text.
func (p *pattern) String() string { return p.source }

// MatchString completes the compiler's Regexp interface.
func (p *pattern) MatchString(s string) bool {
	const baseSteps, stepsPerByte = 1024, 128
	m := matcher{budget: budget(baseSteps + stepsPerByte*len(s))}
	return p.program == nil || m.matches(p, s)
}

// budget is a number of remaining steps. It is negative once it is exhausted.
type budget int64

// spend subtracts steps and reports whether they were available.
func (b *budget) spend(steps int) bool {
	*b -= budget(steps)
	return *b >= 0
}

// matcher runs patterns as nondeterministic automata and charges a step per instruction. Package
// regexp cannot be interrupted, and charging its worst case, the program size times the input
// length, would reject ordinary patterns such as ^.{1,500}$.
type matcher struct {
	budget
	generation    uint64   // incremented for each input position
	visited       []uint64 // by instruction, the generation in which it last ran
	current, next []uint32 // pending instructions for this and the next input position
}

// matches reports whether s contains a match for p, which must have a program.
func (m *matcher) matches(p *pattern, s string) bool {
	if size := len(p.program.Inst); size > len(m.visited) {
		m.visited = make([]uint64, max(size, 2*len(m.visited)))
	}
	m.current = m.current[:0]
	m.next = m.next[:0]

	for previous := rune(-1); m.spend(1); {
		if previous < 0 || !p.anchored {
			m.current = append(m.current, uint32(p.program.Start))
		}

		r, width := utf8.DecodeRuneInString(s)
		if width == 0 {
			r = -1
		}
		if m.advance(p.program, previous, r) {
			return true
		}
		cannotMatch := p.anchored && len(m.next) == 0
		if width == 0 || cannotMatch {
			break
		}

		m.current, m.next = m.next, m.current
		previous = r
		s = s[width:]
	}
	return false
}

// advance runs the pending instructions on r and reports whether the program matched.
func (m *matcher) advance(program *syntax.Prog, previous, r rune) bool {
	m.generation++
	for len(m.current) > 0 {
		last := len(m.current) - 1
		pc := m.current[last]
		m.current = m.current[:last]
		if m.visited[pc] == m.generation {
			continue
		}
		m.visited[pc] = m.generation
		m.budget--

		switch inst := &program.Inst[pc]; inst.Op {
		case syntax.InstMatch:
			return true
		case syntax.InstAlt, syntax.InstAltMatch:
			m.current = append(m.current, inst.Out, inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			m.current = append(m.current, inst.Out)
		case syntax.InstEmptyWidth:
			if inst.MatchEmptyWidth(previous, r) {
				m.current = append(m.current, inst.Out)
			}
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			if inst.MatchRune(r) {
				m.next = append(m.next, inst.Out)
			}
		}
	}
	return false
}
