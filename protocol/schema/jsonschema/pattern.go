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
	program  *syntax.Prog // nil if the expression uses unsupported features
	anchored bool         // a match must begin at the first position
	// lookaheads is indexed by the argument of the instruction that opens the assertion's group.
	lookaheads map[uint32]lookahead
}

// compilePattern compiles source and charges its size to b. A program with lookaheads is charged to
// lookaheadBudget instead. Exceeding that budget makes the pattern unsupported but is no error,
// because a stored schema must remain valid.
func compilePattern(source string, b, lookaheadBudget *budget) (*pattern, error) {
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
			p.compileWithLookaheads(translated, lookaheadBudget)
			return p, nil
		}
		return nil, err
	}

	if !b.spend(programSize(parsed)) {
		return nil, errPatternLimit
	}
	return p, p.compileSearch(parsed)
}

// compileSearch sets the program that searches a string for re.
func (p *pattern) compileSearch(re *syntax.Regexp) error {
	trimLeadingRepeats(re)
	program, err := syntax.Compile(re.Simplify())
	if err != nil {
		return err
	}

	p.program = program
	p.anchored = program.StartCond()&syntax.EmptyBeginText != 0
	return nil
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
	inner         *matcher // runs the bodies of lookaheads
}

// matches reports whether s contains a match for p, which must have a program.
func (m *matcher) matches(p *pattern, s string) bool { return m.matchesAfter(p, -1, s) }

// matchesAfter is like matches for input that follows the character previous, or -1 at the start.
func (m *matcher) matchesAfter(p *pattern, previous rune, s string) bool {
	if size := len(p.program.Inst); size > len(m.visited) {
		m.visited = make([]uint64, max(size, 2*len(m.visited)))
	}
	m.current = m.current[:0]
	m.next = m.next[:0]

	for isFirst := true; m.spend(1); isFirst = false {
		if isFirst || !p.anchored {
			m.current = append(m.current, uint32(p.program.Start))
		}

		r, width := utf8.DecodeRuneInString(s)
		if width == 0 {
			r = -1
		}
		if m.advance(p, previous, r, s) {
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

// advance runs the pending instructions on r, which begins rest, and reports whether p matched.
func (m *matcher) advance(p *pattern, previous, r rune, rest string) bool {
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

		switch inst := &p.program.Inst[pc]; inst.Op {
		case syntax.InstMatch:
			return true
		case syntax.InstAlt, syntax.InstAltMatch:
			m.current = append(m.current, inst.Out, inst.Arg)
		case syntax.InstNop:
			m.current = append(m.current, inst.Out)
		case syntax.InstCapture:
			if l, ok := p.lookaheads[inst.Arg]; !ok || m.holds(l, previous, rest) {
				m.current = append(m.current, inst.Out)
			}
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
